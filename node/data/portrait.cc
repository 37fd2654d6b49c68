#include "node/data/portrait.h"

#include <algorithm>
#include <cmath>

#include "consensus/program/wide_number.h"

namespace starling::data {

namespace {

// The order of the words.
template <class Self, class Whole, class Real>
void for_each_figure(Self& census, Whole whole, Real real) {
  for (auto& codes : census.codes) {
    std::ranges::for_each(codes.digit, whole);
    whole(codes.other);
  }
  std::ranges::for_each(census.varied, whole);
  std::ranges::for_each(census.classes, whole);
  for (auto* value : {&census.label.sum, &census.label.squares, &census.time.sum,
                      &census.time.squares, &census.exposure})
    real(*value);
}

void count_labels(const Dataset& data, Census& census) {
  if (data.class_names.size() <= Census::kMostClasses)
    census.classes.resize(data.class_names.size());
  const auto add = [](Census::Sums& sums, double value) {
    sums.sum += value;
    sums.squares += value * value;
  };
  for (std::uint64_t row = 0; row < data.label.size(); ++row) {
    const double label = data.label[row];
    if (!data.time.empty())
      add(census.time, data.time[row] - (data.entry.empty() ? 0 : data.entry[row]));
    if (data.class_names.empty()) {
      add(census.label, label);
    } else if (!data.trials.empty()) {
      census.classes[0] += static_cast<std::uint64_t>(std::llround((1 - label) * data.trials[row]));
      census.classes[1] += static_cast<std::uint64_t>(std::llround(label * data.trials[row]));
    } else if (!census.classes.empty()) {
      ++census.classes[static_cast<std::size_t>(label)];
    }
  }
}

}  // namespace

Moments Moments::without(const Moments& part) const {
  constexpr double kMostShortfall = 0.1;  // of the variance, that rounding or changed rows explain
  const double share = part.rows / rows;
  const double other = (mean - share * part.mean) / (1 - share), apart = part.mean - other;
  const double total = deviation * deviation;
  const double variance =
      (total - share * part.deviation * part.deviation) / (1 - share) - share * apart * apart;
  if (variance < -kMostShortfall * total) return *this;
  return {rows - part.rows, other, std::sqrt(std::max(variance, 0.0))};
}

Moments Census::Sums::moments(std::uint64_t rows) const {
  const auto m = static_cast<double>(rows);
  return {m, sum / m, std::sqrt(std::max(squares / m - sum / m * (sum / m), 0.0))};
}

std::vector<std::uint64_t> Census::words() const {
  std::vector<std::uint64_t> all;
  for_each_figure(
      *this, [&](std::uint64_t count) { all.push_back(count); },
      [&](double value) { append_wide(all, value); });
  return all;
}

bool Census::read(std::span<const std::uint64_t> all) {
  if (all.size() != words().size()) return false;
  const std::uint64_t* next = all.data();
  for_each_figure(
      *this, [&](std::uint64_t& count) { count = *next++; },
      [&](double& value) { value = wide_value(std::exchange(next, next + kWideWords)); });
  return true;
}

void Census::add(const Census& other) {
  std::vector<std::uint64_t> sum = words();
  std::ranges::transform(sum, other.words(), sum.begin(), std::plus());
  read(sum);
}

Census census_of(const Dataset& data) {
  const auto& variables = data.form.variables;
  Census census;
  std::vector<const Variable*> variable_of;  // of each column
  for (const Variable& variable : variables)
    variable_of.insert(variable_of.end(), variable.encoded_columns(), &variable);
  census.codes.resize(std::min(variables.size(), Census::kMostVariables));
  data.for_each_value([&](std::uint64_t column, double value) {
    const Variable& variable = *variable_of[column];
    const auto j = static_cast<std::size_t>(&variable - variables.data());
    if (variable.role == Variable::Role::number && j < census.codes.size())
      census.codes[j].add(value);
    if (variable.role == Variable::Role::exposure) census.exposure += std::exp(value);
  });
  census.codes.push_back(data.label_codes);
  for (Codes& codes : census.codes) {
    if (codes.other > 0) codes = {{}, codes.rows()};  // measurements, whose digits mean nothing
    census.varied.push_back(codes.values() > 2 ? codes.rows() : 0);
  }
  count_labels(data, census);
  return census;
}

// The deviation of the statistics counts a missing value as the mean.
Moments Portrait::moments(std::size_t column) const {
  const auto present = static_cast<double>(statistics.present[column]);
  return {present, statistics.mean[column],
          statistics.deviation[column] * std::sqrt(static_cast<double>(rows) / present)};
}

std::vector<std::uint64_t> Portrait::level_rows(const Variable& category,
                                                std::size_t column) const {
  std::vector<std::uint64_t> counts{category.levels.size() > 1 ? statistics.present[column] : rows};
  const auto present = static_cast<double>(counts[0]);
  for (std::size_t j = column; j < column + category.encoded_columns(); ++j) {
    counts.push_back(
        present > 0 ? static_cast<std::uint64_t>(std::llround(statistics.mean[j] * present)) : 0);
    counts[0] -= counts.back();
  }
  return counts;
}

Portrait portrait_of(const Dataset& data) {
  return {data.rows(), statistics_of(data), census_of(data)};
}

Portrait joined(const Portrait& a, const Portrait& b) {
  Portrait both = a;
  both.rows += b.rows;
  if (!a.census.codes.empty()) both.census.add(b.census);
  for (std::size_t j = 0; j < a.statistics.mean.size(); ++j) {
    if (b.statistics.present[j] == 0) continue;
    const Moments x = a.moments(j), y = b.moments(j);
    const double share = y.rows / (x.rows + y.rows), apart = y.mean - x.mean;
    const double squares = x.rows * (x.deviation * x.deviation + share * apart * apart) +
                           y.rows * y.deviation * y.deviation;
    both.statistics.present[j] += b.statistics.present[j];
    both.statistics.mean[j] += share * apart;
    both.statistics.deviation[j] = std::sqrt(squares / static_cast<double>(both.rows));
  }
  return both;
}

}  // namespace starling::data
