#include "node/data/loaders/table_notes.h"

#include <algorithm>
#include <cmath>

#include "node/cli/error.h"
#include "node/data/classes.h"

namespace starling::data {

namespace {

// A model learns nothing useful from numbers of rows, but it fits them if the file is sorted.
void note_row_numbers(Dataset& data) {
  for (std::uint64_t j = 0; j < data.columns; ++j) {
    const Variable& variable = data.form.variables[j];
    const auto at = [&](std::uint64_t row) { return data.value[row * data.columns + j]; };
    const double step = at(1) - at(0);
    if (variable.role != Variable::Role::number || step == 0) continue;
    std::uint64_t row = 1;
    while (row < data.rows() && at(row) - at(row - 1) == step) ++row;
    if (row < data.rows()) continue;
    data.notes.push_back(
        data.form.title(variable) + " grows by " + class_name(step) +
        " in every row: if it only numbers the rows, set ignore = " + toml_quoted(variable.name));
    data.remarks.push_back({data.form.title(variable) + " may only number the rows"});
  }
}

void note_totals(Dataset& data) {
  const std::uint64_t d = data.columns,
                      width = d + (data.class_names.empty() && !data.label.empty());
  const auto at = [&](std::uint64_t row, std::uint64_t j) {
    return j < d ? data.value[row * d + j] : data.label[row];
  };
  std::vector<double> sums(width);
  std::vector<std::uint64_t> terms(width);
  for (std::uint64_t row = 0; row < data.rows(); ++row)
    for (std::uint64_t j = 0; j < width; ++j) {
      if (!(std::abs(at(row, j)) > 0)) continue;
      sums[j] += at(row, j);
      ++terms[j];
    }
  for (const std::uint64_t row : {std::uint64_t{0}, data.rows() - 1}) {
    std::uint64_t tested = 0, matching = 0;
    for (std::uint64_t j = 0; j < width; ++j) {
      if (terms[j] < 4 || (j < d && data.form.variables[j].has_levels())) continue;
      ++tested;
      matching += std::abs(2 * at(row, j) - sums[j]) < 1e-3 * std::abs(sums[j]);
    }
    if (matching == 0 || 2 * matching < tested) continue;
    data.notes.push_back(std::string(row == 0 ? "the first" : "the last") +
                         " row has the sums of the other rows: remove it if it is a total");
    data.remarks.push_back({kTotalRemark});
  }
}

void remark_filled_columns(Dataset& data) {
  std::vector<std::uint64_t> missing(data.columns);
  data.for_each_value([&](std::uint64_t j, double value) { missing[j] += std::isnan(value); });
  for (std::uint64_t j = 0; j < data.columns; ++j)
    if (4 * missing[j] > data.rows())
      data.remarks.push_back({data.form.title(data.form.variables[j]) +
                              " is missing in more than a quarter of the rows, and was filled in"});
}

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

void note_dates_as_exposure(Dataset& data) {
  const auto exposure =
      std::ranges::find(data.form.variables, Variable::Role::exposure, &Variable::role);
  if (exposure == data.form.variables.end()) return;
  std::vector<double> values;
  for (auto k = static_cast<std::size_t>(exposure - data.form.variables.begin());
       k < data.value.size(); k += data.columns)
    values.push_back(std::round(std::exp(data.value[k])));
  // The person-years of a rate table may be large and alike, so only packed dates are sure.
  note_dates(data, data.form.title(*exposure), values, /*has_entry=*/true);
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

void note_suspicious_parts(Dataset& data) {
  if (data.fills_missing) remark_filled_columns(data);
  if (data.rows() < 5) return;
  note_dates_as_exposure(data);
  note_row_numbers(data);
  note_totals(data);
}

bool names_a_total(std::string_view field) {
  constexpr std::string_view kWords[] = {"total",       "totals", "subtotal",
                                         "grand total", "sum",    "mean"};
  if (field.ends_with(':')) field.remove_suffix(1);
  return field.size() >= 3 && field.size() <= 11 && field[0] > '9' &&
         std::ranges::count(kWords, folded(field)) > 0;
}

}  // namespace starling::data
