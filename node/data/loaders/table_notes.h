#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "node/data/data.h"

namespace starling::data {

inline constexpr const char* kTotalRemark =
    "has a row that looks like a total, and was read as data";

// Warns of parts of a table that are probably no data: a column that numbers the rows, and a first
// or last row with the sums of the others.
//
// It sees one row at a time, because an outline keeps none. Totals need every number, so an outline
// finds them only in a small table.
class SuspiciousParts {
 public:
  explicit SuspiciousParts(const std::vector<Variable>& variables);

  void add(std::span<const double> row);
  // Only these columns were read. They include exposures, missing values and those that it needs.
  void add(std::span<const double> row, std::span<const std::size_t> read);
  bool needs(std::size_t column) const { return columns_[column].even; }
  std::uint64_t measured(std::size_t column) const { return rows_ - columns_[column].missing; }
  // Requires  data whose categories are not encoded yet.
  void add_notes(Dataset& data) const;

 private:
  struct Column {
    bool even = true;  // it has grown by `step` in every row
    double step = 0, first = 0, last = 0, sum = 0;
    std::uint64_t terms = 0, missing = 0;

    void add(double value, std::uint64_t row);
  };
  void end_row(std::span<const double> row);
  void note_row_numbers(Dataset& data) const;
  void note_totals(Dataset& data) const;

  std::vector<Column> columns_;
  std::optional<std::size_t> exposure_;
  std::vector<double> exposures_;
  std::uint64_t rows_ = 0;
  bool complete_ = true;
};

// "Total", "Sum" and the like.
bool names_a_total(std::string_view field);

// Adds a note and a remark if these durations look like dates.
//
// has_entry  only their differences count, so any even scale of days or years is right
void note_dates(Dataset& data, const std::string& title, std::span<const double> times,
                bool has_entry);

}  // namespace starling::data
