#include "node/data/row_weights.h"

#include <algorithm>

#include "node/cli/error.h"
#include "node/data/classes.h"
#include "node/data/loaders/records.h"
#include "node/data/loaders/stored_array.h"
#include "topology/text.h"

namespace starling::data {

namespace {

bool has_weight_column(const Dataset& data) {
  const auto& variables = data.form.variables;
  return !variables.empty() && variables.back().role == Variable::Role::weight;
}

// means  the weight of each class, over the number of all rows
std::vector<double> class_factors(const Dataset& data, std::span<const double> means) {
  std::vector<double> factors(means.size(), 1.0);
  if (data.class_weights == std::vector<std::string>{"balanced"}) {
    const double each = std::ranges::fold_left(means, 0.0, std::plus()) /
                        static_cast<double>(std::ssize(means) - std::ranges::count(means, 0.0));
    std::ranges::transform(means, factors.begin(),
                           [&](double mean) { return mean > 0 ? each / mean : 0; });
    return factors;
  }
  for (const std::string& entry : data.class_weights) {
    const auto [name, value] = split_assignment(entry);
    const auto place = find_name(data.class_names, class_name(name));
    if (!place || !parse_number(value, factors[*place]) || factors[*place] < 0)
      throw ConfigError("shared.objective.class_weights = " + double_quoted(entry) +
                        ": expected \"balanced\", or CLASS=WEIGHT with one of " +
                        double_quoted(data.class_names) + " and a number from 0 on");
  }
  return factors;
}

void append_weights(Source& source, Array<double>& weights) {
  if (is_npy(source.peek())) {
    const Array<double> stored = read_labels(source, npy_header(source), weights.store());
    return weights.append(stored.data(), stored.size());
  }
  if (source.peek().starts_with(kByteOrderMark)) source.skip(kByteOrderMark.size(), "a weight");
  for (std::string_view line; source.line(line);) {
    line = trimmed(line);
    if (double weight = 0; parse_number(line, weight))
      weights.push_back(weight);
    else if (line.empty())
      source.skip_line(1);
    else
      source.fail_line(in_quotes(line) + " is no weight: expected one number in each line");
  }
}

}  // namespace

std::uint64_t weight_columns(const Dataset& data, std::uint64_t classes) {
  return data.class_weights.empty() ? data.has_own_weights : classes;
}

void for_each_weight(const Dataset& data, const std::function<void(std::size_t, double)>& visit) {
  if (weight_columns(data, data.classes) == 0) return;
  const bool is_column = has_weight_column(data);
  for (std::uint64_t row = 0; row < data.rows(); ++row)
    visit(
        data.columns + (data.class_weights.empty() ? 0 : static_cast<std::size_t>(data.label[row])),
        is_column              ? data.value[data.row_begin[row + 1] - 1]
        : data.has_own_weights ? data.weight[row]
                               : 1);
}

void apply_weights(Dataset& data, std::span<const double> means) {
  if (means.empty()) return;
  const std::vector<double> factors = class_factors(data, means);
  double mean = 0;
  for (std::size_t c = 0; c < means.size(); ++c) mean += factors[c] * means[c];
  if (!(mean > 0)) throw ConfigError("all rows have the weight 0, so there is nothing to fit");
  if (data.weight.empty()) std::fill_n(data.weight.extend(data.rows()), data.rows(), 1.0);
  const double unit = std::exchange(data.mean_weight, mean);
  for (std::uint64_t row = 0; double& weight : data.weight.writable())
    weight *=
        unit / mean * factors[factors.size() > 1 ? static_cast<std::size_t>(data.label[row++]) : 0];
  data.has_own_weights = false;
  data.class_weights.clear();
}

void read_weights(const DataFiles& files, const std::string& ending, Dataset& data) {
  const std::string suffix = (ending.starts_with('.') ? "" : ".") + ending;
  try {
    for (const std::string& file : files.rows)
      append_weights(*Source::open(file + suffix), data.weight);
  } catch (const ConfigError& error) {
    throw ConfigError("shared.objective.weights = " + double_quoted(ending) + ": " + files.name +
                      " is no table, so its weights are in a file beside it: " + error.what());
  }
  if (data.weight.size() != data.rows())
    throw ConfigError(files.name + suffix + ": has " + counted(data.weight.size(), "weight") +
                      " for " + counted(data.rows(), "row"));
  if (std::ranges::min(data.weight) < 0)
    throw ConfigError(files.name + suffix + ": has a negative weight");
  data.has_own_weights = true;
}

}  // namespace starling::data
