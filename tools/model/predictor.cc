#include "tools/model/predictor.h"

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>
#include <numeric>

#include "node/cli/error.h"
#include "node/data/doubts.h"
#include "node/data/experiment/model_table.h"
#include "node/data/experiment/model_tensors.h"
#include "node/data/loaders/records.h"

namespace starling::tools {
namespace {

// Calls visit(column, value) for the stored values of a row.
template <class Visit>
void for_each_value(const Dataset& rows, std::uint64_t row, Visit visit) {
  const std::uint64_t begin = rows.row_begin[row], end = rows.row_begin[row + 1];
  const bool is_dense = rows.dense();
  for (std::uint64_t k = begin; k < end; ++k)
    visit(is_dense ? k - begin : rows.column[k], rows.value[k]);
}

void to_probabilities(std::vector<double>& scores) {
  const double highest = *std::max_element(scores.begin(), scores.end());
  double total = 0;
  for (double& score : scores) total += score = std::exp(score - highest);
  for (double& score : scores) score /= total;
}

}  // namespace

std::size_t most_probable(std::span<const double> classes) {
  return static_cast<std::size_t>(std::max_element(classes.begin(), classes.end()) -
                                  classes.begin());
}

Predictor::Predictor(const Model& model) : model_(model) {
  coefficients_ = model.find("coefficients");
  intercept_ = model.find("intercept");
  items_ = model.find("items");
  if (items_) l2_ = nlohmann::json::parse(model.settings).value("l2", 0.0);
  for (const NetworkKind* kind : {&kMlp, &kCnn}) {
    if (model.objective != kind->entry.name) continue;
    const std::string settings = with_statistics_in_x(model.settings);
    const std::uint64_t classes = model.classes.size();
    network_.emplace(
        kind->plan(ObjectiveKeys(kind->entry, settings.c_str()), model.inputs, classes));
    x_.resize(network_->dimension());
    for (const TensorInX& place :
         tensors_in_x(model.objective, settings, model.inputs, classes, x_.size()))
      write_tensor(place, model.tensor(place.name), x_);
  }
}

Dataset Predictor::load(const std::string& file, bool labels, const std::string& from,
                        const std::string& site, const std::string& accept,
                        const std::function<void(const Dataset&)>& visit) const {
  TrainedTable table = trained_table(model_);
  if (!site.empty() &&
      std::ranges::count(table.data.form.variables, Variable::Role::site, &Variable::role) == 0)
    throw ConfigError("--site: this model has no site effects");
  table.options.labels = labels;
  table.options.sparse_levels = coefficients_ != nullptr;
  if (!labels) table.options.trials.clear();
  table.options.site = site;
  table.options.accept = split_names("--accept", accept);
  require_known_doubts("--accept", table.options.accept);
  return visit_test_set(file, from, table.data, model_.scale == "unit_rows" ? "unit_rows" : "none",
                        table.options, visit);
}

bool Predictor::has_probabilities() const {
  return classifies() && model_.objective != "squared_hinge" &&
         nlohmann::json::parse(model_.settings).value("loss", "") != "mse";
}

std::size_t Predictor::width_of(const Model& model) {
  return model.find("items") ? model.inputs : std::max<std::size_t>(model.classes.size(), 1);
}

const std::vector<double>& Predictor::predict(const Dataset& rows, std::uint64_t row) {
  if (network_)
    score_network(rows, row);
  else if (items_)
    complete(rows, row);
  else
    score_linear(rows, row);
  if (!classifies()) return outputs_;
  if (outputs_.size() == 1)
    outputs_.insert(outputs_.begin(), 0.0);  // logistic: of the second class
  to_probabilities(outputs_);
  return outputs_;
}

void Predictor::score_linear(const Dataset& rows, std::uint64_t row) {
  outputs_ = intercept_->values;
  const double* const weights = coefficients_->values.data();
  for (std::size_t k = 0; k < outputs_.size(); ++k) {
    double score = outputs_[k];
    for_each_value(rows, row, [&](std::uint64_t column, double value) {
      score += weights[k * model_.inputs + column] * value;
    });
    outputs_[k] = score;
  }
  if (!rows.offset.empty()) outputs_[0] += rows.offset[row];
  if (counts_) outputs_[0] = std::exp(outputs_[0]);
}

void Predictor::complete(const Dataset& rows, std::uint64_t row) {
  factors_.items.clear();
  factors_.ratings.clear();
  for_each_value(rows, row, [&](std::uint64_t column, double value) {
    if (value == 0) return;
    factors_.items.push_back(column);
    factors_.ratings.push_back(value);
  });
  outputs_.assign(model_.inputs, 0.0);
  if (factors_.items.empty()) return;
  const std::uint64_t rank = items_->shape[1];
  factors_.fit(items_->values.data(), rank, l2_);
  for (std::size_t j = 0; j < outputs_.size(); ++j)
    outputs_[j] = std::inner_product(factors_.factors.begin(), factors_.factors.end(),
                                     items_->values.data() + j * rank, 0.0);
  for (const auto item : factors_.items) outputs_[item] = NAN;
}

void Predictor::score_network(const Dataset& rows, std::uint64_t row) {
  input_.assign(model_.inputs, 0.0);
  for_each_value(rows, row, [&](std::uint64_t column, double value) { input_[column] = value; });
  const ModelTensor *mean = model_.find("training.mean"),
                    *deviation = model_.find("training.deviation");
  if (mean && deviation)
    for (std::size_t j = 0; j < input_.size(); ++j)
      input_[j] = (input_[j] - mean->values[j]) / deviation->values[j];
  const auto scores = network_->forward({Pass::Aim::predict, 1}, x_.data(), input_.data());
  outputs_.assign(scores.begin(), scores.end());
}

}  // namespace starling::tools
