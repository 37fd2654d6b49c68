#include "node/data/disclosure.h"

#include <algorithm>
#include <array>
#include <cmath>

#include "node/cli/error.h"
#include "node/data/classes.h"
#include "node/data/event.h"
#include "node/data/loaders/loaders.h"

namespace starling::data {

namespace {

// The rows of each level or class.
class Tally {
 public:
  // Of every `stride`-th value from `first`.
  Tally(const std::vector<std::string>& names, const Array<double>& values, std::size_t first,
        std::size_t stride)
      : names_(names), counts_(names.size()) {
    for (std::size_t k = first; k < values.size() && !names.empty(); k += stride) {
      if (std::isnan(values[k])) continue;
      ++counts_[static_cast<std::size_t>(values[k])];
      ++rows_;
    }
  }

  bool all_single() const { return rows_ > 0 && names_.size() == rows_; }
  bool mostly_single() const {
    return (all_single() && rows_ >= 3) || (names_.size() >= 6 && 2 * names_.size() >= rows_);
  }
  bool many() const {
    return names_.size() > 100 || (names_.size() > 20 && 4 * names_.size() > rows_);
  }
  // Record numbers and mail addresses, also if each has several rows.
  bool like_codes() const {
    const auto code = [](const std::string& name) {
      return name.find('@') != name.npos || (name.find_first_of("0123456789<>[(") != 0 &&
                                             std::count_if(name.begin(), name.end(), [](char c) {
                                               return c >= '0' && c <= '9';
                                             }) >= 3);
    };
    return (names_.size() > 12 || 4 * names_.size() >= rows_) && !names_.empty() &&
           std::ranges::all_of(names_, code);
  }
  std::string complaint() const {
    return " looks like an identifier, with " + counted(names_.size(), "different value") + " in " +
           counted(rows_, "row");
  }
  const std::vector<std::uint64_t>& counts() const { return counts_; }

 private:
  const std::vector<std::string>& names_;
  std::vector<std::uint64_t> counts_;
  std::uint64_t rows_ = 0;
};

// The rows of each value, as long as a column of numbers has at most two.
class TwoValues {
 public:
  void add(double value, std::uint64_t rows = 1) {
    if (std::isnan(value) || rows == 0) return;
    const std::size_t k = counts_[0] > 0 && values_[0] != value;
    more_ |= counts_[k] > 0 && values_[k] != value;
    values_[k] = value;
    counts_[k] += rows;
  }
  std::uint64_t rows() const { return counts_[0] + counts_[1]; }
  template <class Visit>
  void for_each(Visit visit) const {
    for (std::size_t k = 0; k < 2 && !more_ && counts_[1] > 0; ++k)
      visit(class_name(values_[k]), counts_[k]);
  }

 private:
  std::array<double, 2> values_{};
  std::array<std::uint64_t, 2> counts_{};
  bool more_ = false;
};

// A class, a level, or a value of a column that has two.
struct Cell {
  std::string place, value;
  std::uint64_t rows;

  std::string text() const {
    return place + ": " + double_quoted(value) + " has " + counted(rows, "row");
  }
};

std::vector<Cell> cells_below(const Dataset& data, std::uint64_t least) {
  std::vector<Cell> cells;
  std::string place = "the label";
  const auto add = [&](const std::string& value, std::uint64_t rows) {
    if (rows > 0 && rows < least) cells.push_back({place, value, rows});
  };
  const auto add_all = [&](const std::vector<std::string>& names, const Tally& tally) {
    for (std::size_t k = 0; k < names.size(); ++k) add(names[k], tally.counts()[k]);
  };
  if (data.class_names.empty()) {
    TwoValues label;
    for (const double value : data.label) label.add(value);
    label.for_each(add);
  } else if (data.trials.empty()) {
    add_all(data.class_names, Tally(data.class_names, data.label, 0, 1));
  }
  std::vector<TwoValues> columns(data.columns);
  data.for_each_value([&](std::uint64_t j, double value) { columns[j].add(value); });
  for (std::size_t j = 0; j < data.columns; ++j) {
    const Variable* const variable =
        data.form.variables.empty() ? nullptr : &data.form.variables[j];
    place = variable ? data.form.title(*variable) : "column " + std::to_string(j + 1);
    if (!data.dense()) columns[j].add(0, data.rows() - columns[j].rows());
    if (variable && variable->has_levels())
      add_all(variable->levels, Tally(variable->levels, data.value, j, data.columns));
    else if (!variable || variable->is_term())
      columns[j].for_each(add);
  }
  return cells;
}

}  // namespace

void refuse_identifiers(const Dataset& data, const std::string& file, bool trusts_declared) {
  for (std::size_t j = 0; j < data.form.variables.size(); ++j) {
    const Variable& variable = data.form.variables[j];
    if (variable.role != Variable::Role::category || (variable.declared && trusts_declared))
      continue;
    const Tally tally(variable.levels, data.value, j, data.columns);
    if (!tally.mostly_single() &&
        (variable.declared || !(tally.all_single() || tally.many() || tally.like_codes())))
      continue;
    std::string remedy = ": leave it out with ignore = " + toml_quoted(variable.name);
    if (!variable.declared) remedy += ", or list it in `categorical` if these are levels";
    if (tally.mostly_single() && !trusts_declared)
      remedy += std::string(variable.declared ? ", or" : ", and") +
                " set local.min_level_rows = 1 if the other hosts may see these values";
    throw ConfigError(
        (file + ": ").append(data.form.title(variable)).append(tally.complaint()).append(remedy));
  }
}

void refuse_identifier_as_label(const Dataset& data, std::uint32_t node) {
  const Tally tally(data.class_names, data.label, 0, 1);
  // A small host can have few rows of each digit.
  const bool numbered = std::ranges::all_of(data.class_names, [](const std::string& name) {
    double number = 0;
    return parse_number(name, number) && std::abs(number) < 100;
  });
  if (numbered ? tally.all_single() && data.rows() > 10
               : tally.mostly_single() || tally.like_codes())
    throw ConfigError(
        "the label " + double_quoted(label_of(data)) + " of node " + std::to_string(node) +
        tally.complaint() +
        ": set shared.objective.label, or list all classes in shared.objective.classes");
}

void require_rows(const Dataset& data, const std::string& file, std::uint64_t least,
                  std::uint64_t least_per_level) {
  if (data.rows() < least)
    throw ConfigError(file + ": has " + counted(data.rows(), "usable row") +
                      ", but local.min_rows = " + std::to_string(least));
  if (least_per_level < 2) return;
  if (const std::vector<Cell> cells = cells_below(data, least_per_level); !cells.empty())
    throw ConfigError(file + ": " + cells[0].text() +
                      ", but local.min_level_rows = " + std::to_string(least_per_level) +
                      ": merge it with another value, or remove these rows");
}

void note_small_cells(Dataset& data, const std::string& file, bool rows, bool levels) {
  constexpr std::size_t kMostNotes = 5;
  if (data.form.variables.empty()) return;
  if (data.rows() < kLeastSiteRows && rows) {
    data.notes.push_back(file + ": has only " + counted(data.rows(), "row") +
                         ", so the result may reveal them; local.min_rows sets your own limit");
    data.remarks.push_back(
        {"has fewer than " + counted(kLeastSiteRows, "row") + ", so the result may reveal them"});
  }
  if (data.rows() < kLeastSiteRows || !levels) return;
  std::vector<std::string> told;
  for (const Cell& cell : cells_below(data, kLeastCellRows)) {
    if (told.size() == kMostNotes || std::ranges::count(told, cell.place) > 0) continue;
    told.push_back(cell.place);
    data.notes.push_back(file + ": " + cell.text() +
                         ", which the result may reveal; local.min_level_rows sets your own limit");
    data.remarks.push_back({cell.place + " has a value with fewer than " +
                            counted(kLeastCellRows, "row") + ", which the result may reveal"});
  }
}

}  // namespace starling::data
