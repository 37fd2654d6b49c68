#include "node/studies/data/disclosure.h"

#include <algorithm>
#include <cmath>

#include "consensus/studies/objectives/cell_limits.h"
#include "node/cli/error.h"
#include "node/data/classes.h"
#include "node/data/doubts.h"
#include "node/data/event.h"
#include "node/data/loaders/loaders.h"
#include "topology/text.h"

namespace starling::data {

namespace {

// The rows of each level or class.
class Tally {
 public:
  Tally(const std::vector<std::string>& names, const Array<double>& values)
      : names_(names), counts_(names.size()) {
    if (!names.empty())
      for (const double value : values) add(value);
  }
  Tally(const std::vector<std::string>& names, std::uint64_t rows) : names_(names), rows_(rows) {}

  void add(double position) {
    if (std::isnan(position)) return;
    ++counts_[static_cast<std::size_t>(position)];
    ++rows_;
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

struct Cell {
  std::string place, count;
  std::string remark;  // the same without figures

  std::string text() const { return place + ": " + count; }
};

// The values of each column. That of a category has the positions of its levels.
std::vector<FewValues> values_of(const Dataset& data) {
  std::vector<FewValues> columns(data.columns);
  data.for_each_value([&](std::uint64_t j, double value) { columns[j].add(value); });
  for (FewValues& column : columns)
    if (!data.dense()) column.add(0, data.rows() - column.rows());
  return columns;
}

// Of each variable, in one pass over the rows.
std::vector<Tally> tallies_of(const Dataset& data) {
  std::vector<Tally> tallies;
  std::vector<std::size_t> categories;
  for (const Variable& variable : data.form.variables) {
    if (!variable.levels.empty()) categories.push_back(tallies.size());
    tallies.emplace_back(variable.levels, Array<double>());
  }
  for (std::size_t first = 0; !categories.empty() && first < data.value.size();
       first += data.columns)
    for (const std::size_t j : categories) tallies[j].add(data.value[first + j]);
  return tallies;
}

class SmallCells {
 public:
  // least_measured  values in a column with gaps
  SmallCells(const Dataset& data, std::uint64_t least, std::uint64_t least_measured)
      : least_(least) {
    add_label(data);
    const std::vector<FewValues> columns = values_of(data);
    const std::vector<Tally> tallies = tallies_of(data);
    for (std::size_t j = 0; j < data.columns; ++j) {
      const Variable* const variable =
          data.form.variables.empty() ? nullptr : &data.form.variables[j];
      place_ = variable ? data.form.title(*variable) : "column " + std::to_string(j + 1);
      if (const std::uint64_t measured = columns[j].rows(); measured < data.rows())
        add_count(measured, "measured value", least_measured);
      if (variable && variable->has_levels())
        add_levels(variable->levels, tallies[j]);
      else if (!variable || variable->is_term())
        add_two_values(columns[j]);
    }
  }

  const std::vector<Cell>& all() const { return cells_; }

 private:
  void add_count(std::uint64_t count, const std::string& what, std::uint64_t least) {
    if (count > 0 && count < least)
      cells_.push_back(
          {place_, "has " + counted(count, what), "has fewer than " + counted(least, what)});
  }
  void add_value(const std::string& value, std::uint64_t rows) {
    if (rows > 0 && rows < least_)
      cells_.push_back({place_, double_quoted(value) + " has " + counted(rows, "row"),
                        "has a value with fewer than " + counted(least_, "row")});
  }
  void add_levels(const std::vector<std::string>& names, const Tally& tally) {
    for (std::size_t k = 0; k < names.size(); ++k) add_value(names[k], tally.counts()[k]);
  }
  void add_two_values(const FewValues& column) {
    if (column.values().size() != 2) return;
    for (const auto& [number, rows] : column.values()) add_value(class_name(number), rows);
  }
  void add_label(const Dataset& data) {
    FewValues values;
    double events = 0, trials = 0;
    for (std::uint64_t row = 0; row < data.label.size(); ++row) {
      values.add(data.label[row]);
      trials += data.trials.empty() ? 0 : data.trials[row];
      events +=
          data.trials.empty() ? data.label[row] : std::round(data.label[row] * data.trials[row]);
    }
    if (!data.trials.empty()) {
      add_count(static_cast<std::uint64_t>(events), "success", least_);
      add_count(static_cast<std::uint64_t>(trials - events), "failure", least_);
    } else if (!data.class_names.empty()) {
      add_levels(data.class_names, Tally(data.class_names, data.label));
    } else {
      add_two_values(values);
      if (data.label_kind == Dataset::Label::count && events < static_cast<double>(least_))
        add_count(static_cast<std::uint64_t>(std::ceil(events)), "event", least_);
    }
  }

  const std::uint64_t least_;
  std::string place_ = "the label";
  std::vector<Cell> cells_;
};

}  // namespace

void refuse_identifier(const TableForm& form, const Variable& variable, std::uint64_t rows,
                       const std::string& file, bool trusts_declared,
                       std::span<const std::string> ignored) {
  if (variable.role != Variable::Role::category || (variable.declared && trusts_declared)) return;
  const Tally tally(variable.levels, rows);
  if (!tally.mostly_single() &&
      (variable.declared || !(tally.all_single() || tally.many() || tally.like_codes())))
    return;
  std::string remedy = ": leave it out with " + longer_list("ignore", ignored, {&variable.name, 1});
  if (!variable.declared) remedy += ", or list it in `categorical` if these are levels";
  if (tally.mostly_single() && !trusts_declared)
    remedy += std::string(variable.declared ? ", or" : ", and") +
              " set local.min_level_rows = 1 if the other hosts may see these values";
  throw ConfigError(
      (file + ": ").append(form.title(variable)).append(tally.complaint()).append(remedy));
}

void refuse_identifiers(const Dataset& data, const std::string& file, bool trusts_declared,
                        std::span<const std::string> ignored) {
  for (std::size_t j = 0; j < data.form.variables.size(); ++j) {
    const Variable& variable = data.form.variables[j];
    if (variable.role != Variable::Role::category) continue;
    std::uint64_t rows = data.value.size() / data.columns;
    for (std::size_t k = j; data.fills_missing && k < data.value.size(); k += data.columns)
      rows -= std::isnan(data.value[k]);
    refuse_identifier(data.form, variable, rows, file, trusts_declared, ignored);
  }
}

void refuse_identifier_as_label(const Dataset& data, std::uint32_t node) {
  const Tally tally(data.class_names, data.label);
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
  const auto first_of = [&](std::uint64_t cell, std::uint64_t measured) {
    if (std::max(cell, measured) <= 1) return std::string();
    const SmallCells cells(data, cell, measured);
    return cells.all().empty() ? std::string() : cells.all()[0].text();
  };
  const std::string gaps = first_of(0, data.fills_missing ? least : 0),
                    cell = first_of(least_per_level, least_per_level),
                    limit = ", but local.min_rows = " + std::to_string(least),
                    and_cells = cell.empty() ? "" : " and local.min_level_rows = 1";
  if (data.rows() < least)
    throw ConfigError(file + ": has " + counted(data.rows(), "usable row") + limit +
                      "; if the other sites may learn these rows, set local.min_rows = 1" +
                      and_cells);
  if (!gaps.empty())
    throw ConfigError(file + ": " + gaps + limit +
                      " also limits the measured values of a column, because their mean leaves "
                      "this site; leave the column out, remove these values, or lower "
                      "local.min_rows: set local.min_rows = 1" +
                      and_cells);
  if (!cell.empty())
    throw ConfigError(file + ": " + cell +
                      ", but local.min_level_rows = " + std::to_string(least_per_level) +
                      ": merge it with another value, or remove these rows; if the other sites "
                      "may learn them, set local.min_level_rows = 1");
}

void note_small_cells(Dataset& data, const std::string& file, bool rows, bool levels) {
  constexpr std::size_t kMostNotes = 5;
  if (data.form.variables.empty()) return;
  const auto add = [&](const std::string& note, const std::string& remark) {
    data.notes.push_back(named_warning("small_cell", file + ": " + note + " sets your own limit"));
    data.remarks.push_back({named_warning("small_cell", remark)});
  };
  if (data.rows() < kLeastSiteRows && rows)
    add("has only " + counted(data.rows(), "row") +
            ", so the result may reveal them; local.min_rows",
        "has fewer than " + counted(kLeastSiteRows, "row") + ", so the result may reveal them");
  if (data.rows() < kLeastSiteRows || !levels) return;
  std::vector<std::string> told;
  const SmallCells cells(data, kLeastCellRows, kLeastCellRows);
  for (const Cell& cell : cells.all()) {
    if (told.size() == kMostNotes || std::ranges::count(told, cell.place) > 0) continue;
    told.push_back(cell.place);
    add(cell.text() + ", which the result may reveal; local.min_level_rows",
        cell.place + " " + cell.remark + ", which the result may reveal");
  }
}

}  // namespace starling::data
