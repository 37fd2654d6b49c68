#include "node/data/disclosure.h"

#include <algorithm>
#include <cmath>

#include "node/cli/error.h"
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

  void require(std::uint64_t least, const std::string& place) const {
    for (std::size_t k = 0; k < counts_.size(); ++k)
      if (counts_[k] > 0 && counts_[k] < least)
        throw ConfigError(place + ": " + double_quoted(names_[k]) + " has " +
                          counted(counts_[k], "row") +
                          ", but local.min_level_rows = " + std::to_string(least) +
                          ": merge it with another value, or remove these rows");
  }

 private:
  const std::vector<std::string>& names_;
  std::vector<std::uint64_t> counts_;
  std::uint64_t rows_ = 0;
};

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
    throw ConfigError(
        file + ": " + data.form.title(variable) + tally.complaint() +
        ": leave it out with ignore = " + toml_quoted(variable.name) +
        (variable.declared
             ? ", or set local.min_level_rows = 1 if the other hosts may see these values"
             : ", or list it in `categorical` if these are levels"));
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
  Tally(data.class_names, data.label, 0, 1).require(least_per_level, file + ": the label");
  for (std::size_t j = 0; j < data.form.variables.size(); ++j)
    if (const Variable& variable = data.form.variables[j]; variable.has_levels())
      Tally(variable.levels, data.value, j, data.columns)
          .require(least_per_level, file + ": " + data.form.title(variable));
}

}  // namespace starling::data
