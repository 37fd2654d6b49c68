#include "node/data/loaders/table_notes.h"

#include <algorithm>
#include <cmath>

#include "node/cli/error.h"
#include "node/data/classes.h"

namespace starling::data {

namespace {

// 20110208, or with the day or the month in front.
bool is_packed_date(double number) {
  if (!(number >= 1e6 && number < 1e8) || number != std::floor(number)) return false;
  const auto digits = static_cast<int>(number);
  const auto is_date = [](int year, int month, int day) {
    return year >= 1900 && year <= 2100 && month >= 1 && month <= 12 && day >= 1 && day <= 31;
  };
  const int first = digits / 1'000'000, second = digits / 10'000 % 100;
  return is_date(digits / 10'000, digits / 100 % 100, digits % 100) ||
         is_date(digits % 10'000, second, first) || is_date(digits % 10'000, first, second);
}

// Durations begin near 0. Calendar years do not, nor do the days or seconds since 1900, 1960 or
// 1970 that spreadsheets and statistical programs store.
bool is_on_a_calendar(double least, double most) {
  constexpr double kFirstYear = 1900, kLastYear = 2100, kFirstDay = 7000;
  return (least >= kFirstYear && most <= kLastYear) || (least >= kFirstDay && most < 2 * least);
}

}  // namespace

void note_dates(Dataset& data, const std::string& title, std::span<const double> times,
                bool has_entry) {
  constexpr std::size_t kEnoughRows = 5;
  if (times.size() < kEnoughRows) return;
  const auto [least, most] = std::ranges::minmax(times);
  if (!std::ranges::all_of(times, is_packed_date) && (has_entry || !is_on_a_calendar(least, most)))
    return;
  data.notes.push_back(title + " has values from " + class_name(least) + " to " + class_name(most) +
                       ", which look like dates: write the time since the start of each row");
  data.remarks.push_back({title + " may have dates instead of durations"});
}

SuspiciousParts::SuspiciousParts(const std::vector<Variable>& variables)
    : columns_(variables.size()) {
  for (std::size_t j = 0; j < variables.size(); ++j)
    if (variables[j].role == Variable::Role::exposure) exposure_ = j;
}

void SuspiciousParts::Column::add(double value, std::uint64_t row) {
  if (even) {
    if (row == 0) first = value;
    if (row == 1) step = value - last;
    even = row == 0 || (step != 0 && value - last == step);
  }
  last = value;
  if (std::abs(value) > 0) {
    sum += value;
    ++terms;
  } else {
    missing += std::isnan(value);
  }
}

void SuspiciousParts::add(std::span<const double> row) {
  for (std::size_t j = 0; j < row.size(); ++j) columns_[j].add(row[j], rows_);
  end_row(row);
}

void SuspiciousParts::add(std::span<const double> row, std::span<const std::size_t> read) {
  for (const std::size_t j : read) columns_[j].add(row[j], rows_);
  complete_ = false;
  end_row(row);
}

void SuspiciousParts::end_row(std::span<const double> row) {
  if (exposure_) exposures_.push_back(std::round(std::exp(row[*exposure_])));
  ++rows_;
}

// A model learns nothing useful from numbers of rows, but it fits them if the file is sorted.
void SuspiciousParts::note_row_numbers(Dataset& data) const {
  for (std::size_t j = 0; j < columns_.size(); ++j) {
    const Variable& variable = data.form.variables[j];
    if (variable.role != Variable::Role::number || !columns_[j].even) continue;
    data.notes.push_back(
        data.form.title(variable) + " grows by " + class_name(columns_[j].step) +
        " in every row: if it only numbers the rows, set ignore = " + toml_quoted(variable.name));
    data.remarks.push_back({data.form.title(variable) + " may only number the rows"});
  }
}

void SuspiciousParts::note_totals(Dataset& data) const {
  std::vector<Column> numbers;
  for (std::size_t j = 0; j < columns_.size(); ++j)
    if (!data.form.variables[j].has_levels()) numbers.push_back(columns_[j]);
  if (data.class_names.empty() && !data.label.empty()) {
    Column& labels = numbers.emplace_back();
    for (std::uint64_t row = 0; row < rows_; ++row) labels.add(data.label[row], row);
  }
  std::erase_if(numbers, [](const Column& column) { return column.terms < 4; });
  for (const auto end : {&Column::first, &Column::last}) {
    std::uint64_t matching = 0;
    for (const Column& column : numbers)
      matching += std::abs(2 * (column.*end) - column.sum) < 1e-3 * std::abs(column.sum);
    if (matching == 0 || 2 * matching < numbers.size()) continue;
    data.notes.push_back(std::string(end == &Column::first ? "the first" : "the last") +
                         " row has the sums of the other rows: remove it if it is a total");
    data.remarks.push_back({kTotalRemark});
  }
}

void SuspiciousParts::add_notes(Dataset& data) const {
  const auto title = [&](std::size_t j) { return data.form.title(data.form.variables[j]); };
  for (std::size_t j = 0; j < columns_.size(); ++j)
    if (4 * columns_[j].missing > rows_)
      data.remarks.push_back(
          {title(j) + " is missing in more than a quarter of the rows, and was filled in"});
  if (rows_ < 5) return;
  // The person-years of a rate table may be large and alike, so only packed dates are sure.
  if (exposure_) note_dates(data, title(*exposure_), exposures_, /*has_entry=*/true);
  note_row_numbers(data);
  if (complete_) note_totals(data);
}

bool names_a_total(std::string_view field) {
  constexpr std::string_view kWords[] = {"total",       "totals", "subtotal",
                                         "grand total", "sum",    "mean"};
  if (field.ends_with(':')) field.remove_suffix(1);
  return field.size() >= 3 && field.size() <= 11 && field[0] > '9' &&
         std::ranges::count(kWords, folded(field)) > 0;
}

}  // namespace starling::data
