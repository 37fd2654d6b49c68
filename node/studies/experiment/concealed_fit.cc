#include "node/studies/experiment/concealed_fit.h"

#include <algorithm>
#include <cmath>

#include "consensus/program/findings.h"
#include "consensus/studies/objectives/cell_limits.h"
#include "node/data/experiment/model_tensors.h"
#include "node/studies/data/site_checks.h"
#include "node/studies/experiment/concealment.h"

namespace starling::experiment {

namespace {

void remove_covariance(Model& model, nlohmann::json& fit) {
  const auto is_covariance = [](const ModelTensor& tensor) {
    return tensor.name == "fit.covariance";
  };
  if (std::erase_if(model.tensors, is_covariance) > 0)
    fit["hidden"]["covariance"] =
        "the covariances, which count the rows of small cells; the sites that have such cells can "
        "allow them with local.min_level_rows = 1";
}

class FitCensor {
 public:
  FitCensor(const Dataset& data, const Portrait& all, Model& model, nlohmann::json& fit)
      : data_(data), all_(all), rules_(data, all), model_(model), fit_(fit) {}

  // A null deviance is a function of the counts of the label, except for Cox's.
  void hide_outcomes() {
    if (all_.census.codes.empty()) return;
    const bool counted = !rules_.cells(all_, rules_.label()).counts.empty();
    if (!(rules_.hides_total(rules_.label()) && (counted || all_.rows >= kLeastSiteRows)) &&
        !differs_by_a_small_cell())
      return;
    std::vector<std::string> keys = {"events"};
    if (data_.label_kind != Dataset::Label::event) keys.insert(keys.end(), {"null_deviance", "r2"});
    if (rules_.has_rare_outcome()) {
      keys.insert(keys.end(), {"null_deviance", "deviance", "log_likelihood", "aic", "dispersion",
                               "rmse", "concordance", "concordance_error"});
      model_.objective_value = kNotMeasured;
    }
    for (const std::string& key : keys) fit_.erase(key);
    fit_["hidden"]["outcomes"] =
        "the counts of the label, and the figures of the fit that give them away";
  }

  void hide_covariance(const Study& study) {
    const bool exposes_site = std::ranges::any_of(study.facts, [](const auto& site) {
      return std::ranges::count(site.second.remarks, data::kTermDescribesSite, &Remark::text) > 0;
    });
    if (rules_.hides_covariance() || exposes_site) remove_covariance(model_, fit_);
  }

  // For a fit that has scaled its columns with the exact means.
  void hide_means() {
    const auto is_mean = [](const ModelTensor& tensor) { return tensor.name == "training.mean"; };
    for_each_term([&](std::size_t place, std::size_t) {
      if (rules_.blurs(place) && std::erase_if(model_.tensors, is_mean) > 0)
        fit_["hidden"]["means"] = "the means of the columns, which count the rows of small cells";
    });
  }

  // For a fit that has used Concealment::blurred().
  void name_rounded_fill() {
    if (!model_.find("training.fill")) return;
    for_each_term([&](std::size_t place, std::size_t column) {
      if (all_.statistics.present[column] < all_.rows && rules_.blurs(place))
        fit_["hidden"]["fill"] =
            "the exact means of columns with small cells; rounded ones have filled "
            "in their missing values";
    });
  }

  // A constant column has the coefficient 0, so no prediction changes without its value.
  void hide_rare_constants(const std::string& name) {
    const auto tensor = std::ranges::find(model_.tensors, name, &ModelTensor::name);
    if (tensor == model_.tensors.end()) return;
    for_each_term([&](std::size_t place, std::size_t column) {
      if (all_.statistics.present[column] < kLeastSiteRows &&
          all_.statistics.deviation[column] == 0 && !rules_.blurs(place))
        tensor->values[column] = 0;
    });
  }

  void hide_validation(nlohmann::json& found, std::uint64_t site_rows) {
    constexpr double kScoreUnits = 1000;
    const std::uint64_t left_out = site_rows - found.at("rows").get<std::uint64_t>();
    const bool hides_rows =
        left_out > 0 && (left_out < kLeastCellRows || rules_.hides_terms_of_sites());
    if (hides_rows) found.erase("rows");
    if (hides_rows || rules_.hides_groups()) {
      found["groups"].clear();
      fit_["hidden"]["groups"] =
          "groups of the validation, whose sums would give a small cell away";
    }
    // The denominator of a share of pairs tells the events of the site.
    if (data_.classes > 0 && rules_.hides_sites(rules_.label()))
      found["score"] = std::round(found["score"].get<double>() * kScoreUnits) / kScoreUnits;
  }

 private:
  // The descriptive table has the rows of the start, and a site may have come or gone since.
  bool differs_by_a_small_cell() const {
    const std::vector<std::uint64_t> counts = rules_.cells(all_, rules_.label()).counts;
    if (model_.rows == all_.rows || counts.empty() || !fit_.contains("events")) return false;
    const double events = fit_["events"].get<double>() - static_cast<double>(counts.back()),
                 rows = static_cast<double>(model_.rows) - static_cast<double>(all_.rows);
    const auto is_small = [](double count) {
      return count != 0 && std::abs(count) < kLeastCellRows;
    };
    return is_small(events) || is_small(rows - events);
  }

  // Calls visit(place, first column), unless no site guards its small cells.
  template <class Visit>
  void for_each_term(Visit visit) const {
    const auto& variables = data_.form.variables;
    for (std::size_t j = 0, column = 0; j < variables.size() && all_.census.guards > 0;
         column += variables[j++].encoded_columns())
      if (variables[j].is_term() && variables[j].encoded_columns() > 0) visit(j, column);
  }

  const Dataset& data_;
  const Portrait& all_;
  const Concealment rules_;
  Model& model_;
  nlohmann::json& fit_;
};

// Whether the fit has not used the exact mean of this column.
bool is_blurred(const Study& study, std::size_t column, double mean) {
  constexpr double kRounding = 1e-9;
  return study.all &&
         std::abs(mean - study.all->statistics.mean.at(column)) > kRounding * std::abs(mean);
}

}  // namespace

void conceal_fit(const Settings& settings, const Experiment& experiment, Model& model,
                 nlohmann::json& fit) {
  // Nobody has counted the cells of arrays and LIBSVM files, so any column may have a single row.
  const auto guards = [](const auto& site) { return site.second.guards_means; };
  const Dataset& data = experiment.data;
  if (data.form.variables.empty() && data.columns > (data.intercept ? 1U : 0U) &&
      std::ranges::any_of(experiment.study.facts, guards))
    remove_covariance(model, fit);
  if (!experiment.study.all) return;
  FitCensor censor(experiment.data, *experiment.study.all, model, fit);
  censor.hide_outcomes();
  censor.hide_covariance(experiment.study);
  if (may_blur_scaling(settings)) {
    censor.name_rounded_fill();
    censor.hide_rare_constants("training.fill");
  } else {
    censor.hide_means();
  }
  censor.hide_rare_constants("training.mean");
  if (!fit.contains("by_site")) return;
  for (nlohmann::json& site : fit["by_site"])
    if (site.contains("validation") && site["validation"].contains("rows"))
      censor.hide_validation(site["validation"], site.at("rows"));
}

// A row moves a mean by its distance from it, divided by the rows. So the step of the rounding is
// what a row would cause that is at least 16 deviations away.
std::vector<double> round_scaling(const Study& study, Model& model, std::vector<double> x) {
  constexpr double kDeviationsPerStep = 32;
  const auto guards = [](const auto& site) { return site.second.guards_means; };
  if (model.rows == 0 || std::ranges::none_of(study.facts, guards)) return {};
  const auto scaling = [&] {
    const ModelTensor *mean = model.find("training.mean"),
                      *deviation = model.find("training.deviation");
    return InputScaling{mean ? mean->values : std::span<const double>(),
                        deviation ? deviation->values : std::span<const double>()};
  };
  const std::vector<double> means(std::from_range, scaling().mean),
      deviations(std::from_range, scaling().deviation);
  const InputScaling exact{means, deviations};
  for (ModelTensor& tensor : model.tensors) {
    const bool is_fill = tensor.name == "training.fill";
    const std::size_t count = tensor.name.starts_with("training.") ? tensor.values.size() : 0;
    for (std::size_t j = 0; j < count; ++j) {
      double& value = tensor.values[j];
      if (value == 0 || (is_fill && is_blurred(study, j, value))) continue;
      const double size = exact.deviation.empty() ? std::abs(value) : exact.deviation[j];
      const auto rows = static_cast<double>(
          study.all ? std::min(study.all->statistics.present.at(j), model.rows) : model.rows);
      const double step =
          std::ldexp(1.0, std::ilogb(size * std::min(kDeviationsPerStep / rows, 1.0)));
      value = std::round(value / step) * step + 0.0;  // never -0
    }
  }
  // Only a dense first layer can make up for the change.
  const bool is_network = model.objective == "mlp";
  if (x.empty() || exact.mean.empty() || !(is_network || model.find("coefficients"))) return {};
  const auto places =
      tensors_in_x(model.objective, model.settings, model.inputs, model.classes.size(), x.size());
  ModelTensor weight = read_tensor(places[0], x);
  ModelTensor bias = places.size() > 1 ? read_tensor(places[1], x) : model.tensor("intercept");
  change_scaling(weight, bias, exact, scaling());
  write_tensor(places[0], weight, x);
  if (places.size() > 1) write_tensor(places[1], bias, x);
  for (ModelTensor& tensor : model.tensors)
    if (is_network && (tensor.name == weight.name || tensor.name == bias.name))
      tensor.values = (tensor.name == weight.name ? weight : bias).values;
  return x;
}

}  // namespace starling::experiment
