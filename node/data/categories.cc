#include "node/data/categories.h"

#include <algorithm>
#include <cmath>
#include <map>

#include "node/cli/error.h"
#include "node/data/classes.h"
#include "node/data/loaders/records.h"

namespace starling::data {

namespace {

void choose_reference(TableForm& form, const std::string& entry) {
  const std::string key = "shared.objective.reference = " + double_quoted(entry) + ": ";
  const auto [column, level] = split_assignment(entry);
  const auto variable = std::ranges::find(form.variables, column, &Variable::name);
  if (variable == form.variables.end() || !variable->has_levels())
    throw ConfigError(key + "expected COLUMN=LEVEL with a text column, or one of `categorical`");
  auto& levels = variable->levels;
  const auto found = find_name(levels, class_name(level));
  if (!found)
    throw ConfigError(key + "no row has this level; the levels are " + double_quoted(levels));
  const auto reference = levels.begin() + static_cast<std::ptrdiff_t>(*found);
  std::rotate(levels.begin(), reference, reference + 1);
}

// How one value of a row becomes the next columns.
struct Encoding {
  std::size_t source = 0;
  std::vector<std::size_t> positions;  // of each own level among the agreed ones
};

void replace_values(Dataset& data, Array<double> values, std::uint64_t columns) {
  Dataset rows = dense_rows(std::move(values), columns);
  data.columns = columns;
  data.row_begin = std::move(rows.row_begin);
  data.value = std::move(rows.value);
  data.seal();
}

void encode_rows(Dataset& data, const std::vector<Encoding>& encodings) {
  std::uint64_t width = 0;
  for (const Variable& variable : data.form.variables) width += variable.encoded_columns();
  if (data.rows() * width > data.store().max_values())
    throw ConfigError(counted(data.rows(), "row") + " with " + counted(width, "column") +
                      ", one for each level, are " + too_many(data.store()));
  Array<double> values(data.store());
  std::vector<double> encoded;
  for (std::uint64_t row = 0; row < data.rows(); ++row) {
    encoded.clear();
    for (std::size_t k = 0; k < encodings.size(); ++k) {
      const Variable& variable = data.form.variables[k];
      const double value = data.value[row * data.columns + encodings[k].source];
      if (!variable.has_levels() || std::isnan(value)) {
        encoded.insert(encoded.end(), variable.encoded_columns(), value);
        continue;
      }
      const std::size_t position = encodings[k].positions[static_cast<std::size_t>(value)];
      for (std::size_t level = 1; level < variable.levels.size(); ++level)
        encoded.push_back(level == position);
    }
    values.append(encoded.data(), width);
  }
  replace_values(data, std::move(values), width);
}

}  // namespace

void settle_levels(TableForm& form, const TableOptions& options, const std::string& place) {
  for (Variable& variable : form.variables) {
    if (!variable.has_levels()) continue;
    const std::string column = place + ": " + form.title(variable);
    sort_classes(variable.levels, column, "levels");
    if (variable.levels.empty() || variable.levels.size() > kMaxLevels)
      throw ConfigError(column + " has " + counted(variable.levels.size(), "level") +
                        ": expected 1 to " + std::to_string(kMaxLevels) +
                        "; leave it out with shared.objective.ignore");
  }
  for (const std::string& entry : options.reference) choose_reference(form, entry);
  const auto first = std::ranges::find_if(form.variables, &Variable::has_levels);
  if (options.all_levels && first != form.variables.end())
    first->levels.emplace(first->levels.begin());
}

void encode_categories(Dataset& data, const std::vector<Variable>& variables) {
  if (variables.empty()) return;
  std::map<std::string, std::size_t> sources;
  for (const Variable& own : data.form.variables) sources.emplace(own.name, sources.size());
  std::vector<Encoding> encodings;
  std::vector<Variable> ordered;
  bool changes = false;
  for (const Variable& agreed : variables) {
    Encoding& encoding = encodings.emplace_back();
    encoding.source = sources.at(agreed.name);
    changes |= agreed.has_levels() || encoding.source != ordered.size();
    Variable& own = ordered.emplace_back(data.form.variables[encoding.source]);
    for (const std::string& level : own.levels) {
      const auto found = find_name(agreed.levels, level);
      if (!found)
        throw ConfigError("the levels of this run are fixed: " + data.form.title(own) +
                          ": unknown level " + double_quoted(level) + ": expected one of " +
                          double_quoted(agreed.levels));
      encoding.positions.push_back(*found);
    }
    own.levels = agreed.levels;
  }
  data.form.variables = std::move(ordered);
  std::vector<std::string> names = data.form.term_names();
  if (names.empty())
    throw ConfigError("every column has only one level, so there is nothing to fit");
  if (data.form.named || changes) data.column_names = std::move(names);
  if (changes) encode_rows(data, encodings);
}

void split_row_terms(Dataset& data, const std::vector<double>& means) {
  const auto& variables = data.form.variables;
  std::uint64_t terms = data.columns;
  for (auto variable = variables.rbegin(); variable != variables.rend() && !variable->is_term();
       ++variable) {
    --terms;
    const bool weight = variable->role == Variable::Role::weight;
    if (weight) data.mean_weight = means.at(terms);
    for (std::uint64_t row = 0; row < data.rows(); ++row) {
      const double value = data.value[row * data.columns + terms];
      weight ? data.weight.push_back(value / data.mean_weight) : data.offset.push_back(value);
    }
  }
  if (terms == data.columns) return;
  Array<double> values(data.store());
  for (std::uint64_t row = 0; row < data.rows(); ++row)
    values.append(data.value.data() + row * data.columns, terms);
  replace_values(data, std::move(values), terms);
}

}  // namespace starling::data
