#include <algorithm>
#include <cmath>
#include <string>
#include <utility>

#include "node/cli/error.h"
#include "node/data/categories.h"
#include "node/data/column_notes.h"
#include "node/data/data.h"
#include "node/data/loaders/loaders.h"
#include "node/data/row_weights.h"
#include "node/data/statistics.h"
#include "topology/text.h"

namespace starling::data {
namespace {

constexpr std::string_view kScaleRules[] = {"none", "standardize", "unit_rows", "max:V", "auto"};

void make_dense(Dataset& data) {
  if (data.dense()) return;
  const std::uint64_t d = data.columns;
  if (data.rows() > data.store().max_values() / d)
    throw ConfigError("scale = standardize: " + std::to_string(data.rows()) + " x " +
                      std::to_string(data.columns) + " are " + too_many(data.store()) +
                      " when dense; unit_rows keeps the data sparse");
  Array<double> values(data.store());
  std::vector<double> dense_row(d, 0.0);
  for (std::uint64_t row = 0; row < data.rows(); ++row) {
    const std::uint64_t begin = data.row_begin[row], end = data.row_begin[row + 1];
    for (std::uint64_t k = begin; k < end; ++k) dense_row[data.column[k]] = data.value[k];
    values.append(dense_row.data(), d);
    for (std::uint64_t k = begin; k < end; ++k) dense_row[data.column[k]] = 0;
  }
  Dataset dense = dense_rows(std::move(values), d);
  dense.seal();
  data.row_begin = std::move(dense.row_begin);
  data.value = std::move(dense.value);
  data.column.clear();
}

void unit_rows(Dataset& data) {
  data.widen();
  const auto values = data.value.writable();
  for (std::uint64_t row = 0; row < data.rows(); ++row) {
    double* begin = values.data() + data.row_begin[row];
    double* end = values.data() + data.row_begin[row + 1];
    double largest = 0, sum = 0;  // of (v / largest)^2, which cannot overflow
    std::for_each(begin, end, [&](double v) { largest = std::max(largest, std::abs(v)); });
    if (largest == 0) continue;
    std::for_each(begin, end, [&](double v) { sum += (v / largest) * (v / largest); });
    std::for_each(begin, end, [&](double& v) { v = v / largest / std::sqrt(sum); });
  }
}

// (a - mean) / deviation, then 1 for the intercept. The rows grow in place, so the last one moves
// first. Returns false if a value is not finite.
bool rescale_dense(const Dataset& from, Dataset& data) {
  const std::uint64_t d = data.columns, m = data.rows(), wide = d + from.intercept;
  if (m > data.store().max_values() / wide)
    throw ConfigError(std::to_string(m) + " rows with an intercept are " + too_many(data.store()) +
                      "; or set intercept = false");
  if (from.intercept)
    for (std::uint64_t row = 0; row < m; ++row) data.value.push_back(1);
  const auto values = data.value.writable();
  std::vector<double> scaled(wide, 1.0);
  bool finite = true;
  for (std::uint64_t row = m; row-- > 0;) {
    for (std::uint64_t j = 0; j < d; ++j)
      scaled[j] = (values[row * d + j] - from.mean[j]) / from.deviation[j];
    for (std::uint64_t j = 0; j < d; ++j) finite &= std::isfinite(scaled[j]);
    std::ranges::copy(scaled, &values[row * wide]);
  }
  if (from.intercept)
    for (std::uint64_t row = 0; std::uint64_t & begin : data.row_begin.writable()) begin += row++;
  return finite;
}

// Zeros remain zeros, except in the columns that are centered. The rows grow in place here, too.
bool rescale_sparse(const Dataset& from, Dataset& data) {
  std::vector<std::uint32_t> centered;
  std::vector<bool> is_centered(data.columns);
  for (std::uint32_t j = 0; j < data.columns; ++j) {
    is_centered[j] = from.mean[j] != 0 && (data.shift.empty() || data.shift[j] == 0);
    if (is_centered[j]) centered.push_back(j);
  }
  std::uint64_t added = data.rows() * (centered.size() + from.intercept);
  if (!centered.empty())
    for (const std::uint32_t j : data.column) added -= is_centered[j];
  data.column.extend(added);
  data.value.extend(added);
  const auto row_begin = data.row_begin.writable();
  const auto column = data.column.writable();
  const auto value = data.value.writable();
  const double* const deviation = from.deviation.data();
  std::uint64_t to = value.size();
  bool finite = true;
  const auto put = [&](std::uint32_t j, double entry) {
    column[--to] = j;
    value[to] = entry;
    finite &= std::isfinite(entry);
  };
  for (std::uint64_t row = data.rows(); row-- > 0;) {
    const std::uint64_t first = row_begin[row];
    std::uint64_t k = std::exchange(row_begin[row + 1], to);
    const auto put_plain_from = [&](std::uint64_t least) {
      constexpr std::uint64_t kAhead = 32;  // entries; the columns of a wide set lie far apart
      for (; k > first && column[k - 1] >= least; --k) {
        __builtin_prefetch(deviation + column[k - std::min(k, kAhead)]);
        put(column[k - 1], value[k - 1] / deviation[column[k - 1]]);
      }
    };
    if (from.intercept) put(static_cast<std::uint32_t>(data.columns), 1);
    for (auto j = centered.rbegin(); j != centered.rend(); ++j) {
      put_plain_from(std::uint64_t{*j} + 1);
      const double entry = k > first && column[k - 1] == *j ? value[--k] : 0;
      put(*j, (entry - from.mean[*j]) / deviation[*j]);
    }
    put_plain_from(0);
  }
  return finite;
}

// Dividing by the deviation would turn rounding errors into a column like any other.
void remove_rounding(Dataset& data, Statistics& statistics) {
  std::vector<bool> rounded(data.columns);
  for (std::uint64_t j = 0; j < data.columns; ++j) {
    rounded[j] =
        statistics.deviation[j] > 0 && is_constant(statistics.mean[j], statistics.deviation[j]);
    if (rounded[j]) statistics.deviation[j] = 0;
  }
  if (std::find(rounded.begin(), rounded.end(), true) == rounded.end()) return;
  data.widen();
  const auto values = data.value.writable();
  for (std::size_t k = 0; k < values.size(); ++k)
    if (const std::uint64_t j = data.dense() ? k % data.columns : data.column[k]; rounded[j])
      values[k] = statistics.mean[j];
}

double value_at(const Dataset& data, std::uint64_t row, std::uint64_t column) {
  if (data.dense()) return data.stored(row * data.columns + column);
  const std::uint32_t* const all = data.column.data();
  const std::span entries(all + data.row_begin[row], all + data.row_begin[row + 1]);
  const auto at = std::ranges::lower_bound(entries, column);
  return at != entries.end() && *at == column ? data.value[static_cast<std::size_t>(&*at - all)]
                                              : 0;
}

// Whether many rows of a column, less its mean, differ only in their last digits. It compares rows
// that lie far apart, so the order of a sorted file does not matter.
bool centering_loses_digits(const Dataset& from, const Dataset& data) {
  constexpr std::uint64_t kMostPairs = 128, kDifferentPerClose = 4;
  constexpr double kLastDigits = 1e-9;
  const std::uint64_t half = data.rows() / 2, pairs = std::min(half, kMostPairs);
  for (std::uint64_t j = 0; j < data.columns; ++j) {
    if (from.mean[j] == 0) continue;
    std::uint64_t different = 0, close = 0;
    for (std::uint64_t k = 0; k < pairs; ++k) {
      const std::uint64_t row = k * half / pairs;
      const double a = value_at(data, row, j), b = value_at(data, row + half, j);
      different += a != b;
      close += a != b && std::abs(a - b) < kLastDigits * std::abs(a - from.mean[j]);
    }
    if (kDifferentPerClose * close > different) return true;
  }
  return false;
}

// Scales `data` by the means and deviations of `from`, and adds its intercept.
void rescale(const Dataset& from, Dataset& data, std::string_view rule) {
  if (from.mean.empty()) return;
  data.lost_digits = centering_loses_digits(from, data);
  constexpr double kLeastDeviation = 1e-200;  // by which no float32 becomes infinite
  if (!data.narrow.empty() && std::ranges::min(from.deviation) < kLeastDeviation) data.widen();
  if (!data.narrow.empty())
    for (const double deviation : from.deviation) data.factor.push_back(1 / deviation);
  else if (!(data.dense() ? rescale_dense(from, data) : rescale_sparse(from, data)))
    throw ConfigError("scale = " + std::string(rule) + ": a value becomes infinite");
  data.columns += from.intercept;
  data.seal();
}

// A network starts with weights for inputs of about this size, and its steps fit them.
bool has_usual_size(const Statistics& statistics, std::uint64_t columns) {
  constexpr double kFactor = 10;
  double largest = 0;
  for (std::uint64_t j = 0; j < columns; ++j)
    largest = std::max(largest, std::hypot(statistics.mean[j], statistics.deviation[j]));
  return largest <= kFactor && largest >= 1 / kFactor;
}

LabelKind labels_like(const Dataset& trained) {
  return trained.class_names.empty() ? LabelKind::values : LabelKind::classes;
}

void match_scaling(Dataset& test, const Dataset& data, std::string_view rule,
                   const std::string& file) {
  if (test.form.variables.empty() && !data.form.only_numbers())
    throw ConfigError(file + ": expected a table, as in the training");
  split_row_terms(test, {});
  const std::uint64_t columns = data.columns - data.intercept;
  if (test.columns > columns || (test.dense() && test.columns < columns))
    throw ConfigError(file + ": has " + std::to_string(test.columns) +
                      " columns, but the training data have " + std::to_string(columns));
  test.columns = columns;
  test.classes = data.classes;
  if (test.fills_missing) fill_missing(test, data.fill);
  scale_rows(test, rule);
  if (!test.dense()) test.shift = data.shift;
  rescale(data, test, rule);
}

}  // namespace

double divisor_of(std::string_view rule) {
  double divisor = 1;
  if (rule.starts_with("max:") && (!parse_number(rule.substr(4), divisor) || divisor <= 0))
    throw ConfigError("scale = " + std::string(rule) + ": expected max:V with a number V > 0");
  return divisor;
}

void scale_rows(Dataset& data, std::string_view rule) {
  if (rule == "standardize" && data.form.variables.empty() && !data.stays_sparse) make_dense(data);
  if (rule == "standardize" || rule == "auto") return;
  if (rule == "unit_rows" && data.fills_missing && data.fill.empty())
    throw ConfigError(
        "scale = unit_rows: a row needs all its values; use missing = \"drop\" instead of "
        "\"mean\"");
  if (rule == "unit_rows" && !data.form.only_numbers())
    throw ConfigError(
        "scale = unit_rows: not for tables with categories, offsets or weights; use none or "
        "standardize");
  if (rule == "unit_rows") return unit_rows(data);
  if (rule != "none" && !rule.starts_with("max:"))
    throw ConfigError("scale = " + std::string(rule) +
                      ": expected none, standardize, unit_rows or max:V" +
                      did_you_mean(rule, kScaleRules));
}

void scale_columns(Dataset& data, Statistics statistics, std::string_view rule, bool intercept,
                   double ridge) {
  const bool standardize =
      rule == "standardize" || (rule == "auto" && !has_usual_size(statistics, data.columns));
  const bool dense = data.dense();
  const bool shifts = !dense && !data.form.variables.empty();
  const double unit = divisor_of(rule);
  // Narrow rows round differently. A small set gains little, and keeps the bits of its text.
  constexpr std::uint64_t kLeastNarrowValues = 1 << 20;  // on all hosts together
  if (!intercept ||
      (!data.narrow.empty() && statistics.present.at(0) * data.columns < kLeastNarrowValues))
    data.widen();
  const auto of_weights = std::span(statistics.mean).last(weight_columns(data, data.classes));
  split_row_terms(data, statistics.mean);
  apply_weights(data, of_weights);
  statistics.present = Words();
  if (!statistics.mean.empty()) statistics.mean.resize(data.columns);
  if (data.fills_missing) fill_missing(data, statistics);
  const bool centers = intercept || standardize;
  data.shared_notes = centers ? column_notes(data, statistics) : column_notes(data, {});
  data.notes.insert(data.notes.end(), data.shared_notes.begin(), data.shared_notes.end());
  if (centers) remove_rounding(data, statistics);
  if (!intercept && !standardize && unit == 1) return;
  data.mean.assign(data.columns, 0.0);
  data.deviation.assign(data.columns, unit);
  for (std::uint64_t j = 0; j < data.columns && centers; ++j) {
    const double mean = statistics.mean[j], deviation = statistics.deviation[j];
    const bool centered = dense || shifts || std::abs(mean) > deviation;
    double t = deviation;
    if (!standardize)
      t = std::sqrt(deviation * deviation + (centered ? 0 : mean * mean) + unit * unit * ridge);
    if (!std::isfinite(t))
      throw ConfigError("scale = " + std::string(rule) + ": column " + std::to_string(j + 1) +
                        " has no finite deviation");
    if (centered) data.mean[j] = mean;
    if (t > 0) data.deviation[j] = t;  // a constant column is only centered
    if (shifts) data.shift.push_back(std::abs(mean) > deviation ? 0 : mean / data.deviation[j]);
  }
  if (intercept) {
    data.intercept = true;
    data.penalty.reserve(data.columns + 1);
    for (const double t : data.deviation)
      data.penalty.push_back(standardize ? 1 : unit / t * (unit / t));
    data.penalty.push_back(0);
    if (shifts) data.shift.push_back(0);
  }
  rescale(data, data, rule);
}

void scale_dataset(Dataset& data, std::string_view rule, bool intercept, double ridge) {
  scale_rows(data, rule);
  const bool needed = intercept || rule == "standardize" || rule == "auto" || data.fills_missing ||
                      !data.form.only_numbers() || summed_columns(data) > data.columns;
  scale_columns(data, needed ? statistics_of(data) : Statistics(), rule, intercept, ridge);
}

Dataset load_test_set(const std::string& file, const std::string& labels, const Dataset& data,
                      std::string_view rule, const TableOptions& options) {
  Dataset test = load_rows(file, labels, labels_like(data), data.store(), options, &data);
  match_scaling(test, data, rule, file);
  return test;
}

Dataset visit_test_set(const std::string& file, const std::string& labels, const Dataset& trained,
                       std::string_view rule, const TableOptions& options,
                       const std::function<void(const Dataset&)>& visit) {
  const auto take = [&](Dataset block) {
    match_scaling(block, trained, rule, file);
    visit(block);
  };
  Dataset rest =
      load_rows(file, labels, labels_like(trained), trained.store(), options, &trained, take);
  take(rest);
  rest.columns = 1;
  rest.value.clear();
  rest.column.clear();
  rest.row_begin.clear();
  std::fill_n(rest.row_begin.extend(rest.label.size() + 1), rest.label.size() + 1, 0);
  return rest;
}

}  // namespace starling::data
