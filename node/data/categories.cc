#include "node/data/categories.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <ranges>

#include "node/cli/error.h"
#include "node/data/classes.h"
#include "node/data/loaders/records.h"
#include "node/data/similar_names.h"

namespace starling::data {

namespace {

void choose_reference(TableForm& form, const std::string& entry) {
  const std::string key = "shared.objective.reference = " + double_quoted(entry) + ": ";
  const auto [column, level] = split_assignment(entry);
  auto variable = std::ranges::find(form.variables, column, &Variable::name);
  if (variable == form.variables.end())
    variable = std::ranges::find(form.variables, folded(column),
                                 [](const Variable& other) { return folded(other.name); });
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

// The entries of one row of a table that becomes sparse. Each variable has one, even if it is 0. So
// a pass foresees the end of each row, and offset and weight are the last entries. Only a missing
// level has an entry in each of its columns.
class SparseEncoder {
 public:
  SparseEncoder(const std::vector<Variable>& variables, const std::vector<Encoding>& encodings) {
    std::uint32_t first = 0;
    for (const auto& [variable, encoding] : std::views::zip(variables, encodings)) {
      const auto width = static_cast<std::uint32_t>(variable.encoded_columns());
      if (width > 0)
        terms_.push_back({encoding.source, first, width,
                          variable.has_levels() ? encoding.positions.data() : nullptr});
      first += width;
    }
  }

  std::size_t least_entries() const { return terms_.size(); }
  std::size_t further_entries(const double* row) const {
    std::size_t count = 0;
    for (const Term& term : terms_) count += std::isnan(row[term.source]) ? term.width - 1 : 0;
    return count;
  }

  // Returns their number.
  std::size_t write(const double* row, std::uint32_t* column, double* value) const {
    std::size_t count = 0;
    for (const auto& [source, first, width, positions] : terms_) {
      if (positions && !std::isnan(row[source])) {
        const auto position =
            static_cast<std::uint32_t>(positions[static_cast<std::uint32_t>(row[source])]);
        const std::uint32_t indicator = std::min(position, 1U);
        column[count] = first + position - indicator;
        value[count++] = indicator;
        continue;
      }
      for (std::uint32_t j = 0; j < width; ++j, ++count) {
        column[count] = first + j;
        value[count] = row[source];
      }
    }
    return count;
  }

 private:
  struct Term {
    std::size_t source;
    std::uint32_t first, width;
    const std::size_t* positions;  // null: a number, or a category without any level here
  };
  std::vector<Term> terms_;
};

// In place. The rows first move up by what missing levels add, so no entry overwrites a later row.
void encode_sparse(Dataset& data, const std::vector<Encoding>& encodings, std::uint64_t width) {
  const SparseEncoder encoder(data.form.variables, encodings);
  const std::uint64_t rows = data.rows(), stored = data.value.size();
  std::uint64_t further = 0;
  for (std::uint64_t row = 0; row < rows; ++row)
    further += encoder.further_entries(&data.value[row * data.columns]);
  const std::uint64_t entries = rows * encoder.least_entries() + further;
  if (entries > data.store().max_values())
    throw ConfigError(counted(rows, "row") + " with missing levels are " + too_many(data.store()));
  if (further > 0) data.value.extend(further);
  double* const value = data.value.writable().data();
  if (further > 0) std::copy_backward(value, value + stored, value + stored + further);
  std::uint32_t* const column = data.column.extend(entries);
  const std::span row_begin = data.row_begin.writable();
  std::vector<double> read(data.columns);
  for (std::uint64_t row = 0, at = 0; row < rows; row_begin[++row] = at) {
    std::copy_n(value + further + row * data.columns, data.columns, read.begin());
    at += encoder.write(read.data(), column + at, value + at);
  }
  data.value.shorten(entries);
  data.columns = width;
  data.seal();
}

void encode_rows(Dataset& data, const std::vector<Encoding>& encodings) {
  // A sparse entry needs half as much again, and scaling copies it.
  constexpr std::uint64_t kLeastSparseWidth = 16, kLeastColumnsPerEntry = 3;
  std::uint64_t width = 0;
  for (const Variable& variable : data.form.variables) width += variable.encoded_columns();
  if (data.sparse_levels && width >= kLeastSparseWidth &&
      width > kLeastColumnsPerEntry * encodings.size())
    return encode_sparse(data, encodings, width);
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
    if (variable.role == Variable::Role::category)
      refuse_similar_names(variable.levels, variable.name, column, options);
  }
  for (const std::string& entry : options.reference) choose_reference(form, entry);
  const auto first = std::ranges::find_if(form.variables, &Variable::has_levels);
  if (options.all_levels && first != form.variables.end())
    first->levels.emplace(first->levels.begin());
}

void encode_categories(Dataset& data, const std::vector<Variable>& variables) {
  if (variables.empty()) return;
  const std::vector<std::size_t> sources =
      places_of_names(names_in(variables), names_in(data.form.variables));
  std::vector<Encoding> encodings;
  std::vector<Variable> ordered;
  bool changes = false;
  for (const Variable& agreed : variables) {
    Encoding& encoding = encodings.emplace_back();
    encoding.source = sources[ordered.size()];
    changes |= agreed.has_levels() || encoding.source != ordered.size();
    Variable& own = ordered.emplace_back(data.form.variables[encoding.source]);
    const bool are_same = own.levels == agreed.levels;
    NameIndex places(are_same ? std::vector<std::string>() : agreed.levels);
    for (const std::string& level : own.levels) {
      const auto found = are_same ? encoding.positions.size() : places.find(level);
      if (!found)
        throw ConfigError("the levels of this run are fixed: " + data.form.title(own) +
                          ": unknown level " + double_quoted(level) + ": expected one of " +
                          double_quoted(agreed.levels));
      encoding.positions.push_back(*found);
    }
    own.name = agreed.name;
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
      const double value = data.value[data.row_begin[row + 1] - (data.columns - terms)];
      weight ? data.weight.push_back(value / data.mean_weight) : data.offset.push_back(value);
    }
  }
  if (terms == data.columns) return;
  Array<double> values(data.store());
  Array<std::uint32_t> columns(data.store());
  Array<std::uint64_t> row_begin(data.store());
  row_begin.push_back(0);
  for (std::uint64_t row = 0; row < data.rows(); ++row) {
    const std::uint64_t begin = data.row_begin[row];
    const std::uint64_t count = data.row_begin[row + 1] - begin - (data.columns - terms);
    values.append(data.value.data() + begin, count);
    if (!data.dense()) columns.append(data.column.data() + begin, count);
    row_begin.push_back(values.size());
  }
  data.columns = terms;
  data.row_begin = std::move(row_begin);
  data.column = std::move(columns);
  data.value = std::move(values);
  data.seal();
}

}  // namespace starling::data
