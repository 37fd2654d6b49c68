#include "node/data/statistics.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <limits>

#include "node/cli/error.h"
#include "node/data/loaders/loaders.h"

namespace starling::data {
namespace {

__extension__ typedef __int128 Signed128;
constexpr int kBits = 62;  // |q| <= 2^62

// 256 bits, least significant limb first.
using Limbs = std::array<std::uint64_t, 4>;

Limbs limbs_of(const Wide& value) {
  return {static_cast<std::uint64_t>(value.low), static_cast<std::uint64_t>(value.low >> 64),
          value.high, 0};
}

Limbs times(const Limbs& a, std::uint64_t factor) {
  Limbs product{};
  Word128 carry = 0;
  for (std::size_t k = 0; k < a.size(); ++k) {
    carry += Word128{a[k]} * factor;
    product[k] = static_cast<std::uint64_t>(carry);
    carry >>= 64;
  }
  return product;
}

Limbs square(Word128 a) {
  const auto low = static_cast<std::uint64_t>(a), high = static_cast<std::uint64_t>(a >> 64);
  Limbs result = times({low, high, 0, 0}, low);
  const Limbs upper = times({low, high, 0, 0}, high);
  Word128 carry = 0;
  for (std::size_t k = 1; k < result.size(); ++k) {
    carry += Word128{result[k]} + upper[k - 1];
    result[k] = static_cast<std::uint64_t>(carry);
    carry >>= 64;
  }
  return result;
}

// Requires  a >= b.
Limbs difference(const Limbs& a, const Limbs& b) {
  Limbs result{};
  std::uint64_t borrow = 0;
  for (std::size_t k = 0; k < a.size(); ++k) {
    const Word128 taken = Word128{b[k]} + borrow;
    result[k] = static_cast<std::uint64_t>(a[k] - taken);
    borrow = a[k] < taken;
  }
  return result;
}

// Rounds to nearest: the top 64 bits, with the lowest one set if any bit below them is set.
double to_double(const Limbs& value) {
  int top = 3;
  while (top > 0 && value[static_cast<std::size_t>(top)] == 0) --top;
  const auto at = [&](int k) { return k < 0 ? 0 : value[static_cast<std::size_t>(k)]; };
  const int shift = std::countl_zero(at(top));
  if (at(top) == 0) return 0;
  std::uint64_t head = at(top) << shift;
  std::uint64_t rest = at(top - 1);
  if (shift > 0) {
    head |= rest >> (64 - shift);
    rest <<= shift;
  }
  for (int k = top - 2; k >= 0; --k) rest |= at(k);
  return std::ldexp(static_cast<double>(head | (rest != 0)), 64 * top - shift);
}

}  // namespace

void ColumnSums::add(const ColumnSums& other) {
  sum += other.sum;
  squares.add(other.squares);
  missing += other.missing;
}

std::vector<std::int16_t> exponents_of(const Dataset& data) {
  std::vector<double> largest(data.columns, -1.0);
  if (!data.dense() && data.rows() > 0) std::fill(largest.begin(), largest.end(), 0.0);
  data.for_each_value([&](std::uint64_t column, double value) {
    largest[column] = std::max(largest[column], std::isnan(value) ? -1.0 : std::abs(value));
  });
  std::vector<std::int16_t> exponents;
  for (const double value : largest) {
    int exponent = kNoValue;
    if (value >= 0) std::frexp(value, &exponent);  // 0 has the exponent 0
    exponents.push_back(static_cast<std::int16_t>(exponent));
  }
  return exponents;
}

std::vector<ColumnSums> sums_of(const Dataset& data, std::span<const std::int16_t> exponents) {
  std::vector<ColumnSums> sums(data.columns);
  // Multiplying by 2^k is exact; a scale beyond the range of a double goes through ldexp.
  std::vector<double> scale(data.columns);
  for (std::size_t j = 0; j < scale.size(); ++j) scale[j] = std::ldexp(1.0, kBits - exponents[j]);
  data.for_each_value([&](std::uint64_t j, double value) {
    if (std::isnan(value)) {
      ++sums[j].missing;
      return;
    }
    const double scaled = std::isfinite(scale[j]) && scale[j] > 0
                              ? value * scale[j]
                              : std::ldexp(value, kBits - exponents[j]);
    const std::int64_t q = std::llrint(scaled);
    sums[j].sum += static_cast<Word128>(static_cast<Signed128>(q));
    const auto size = static_cast<std::uint64_t>(std::abs(q));
    sums[j].squares.add({Word128{size} * size, 0});
  });
  return sums;
}

// deviation^2 = (m sum q^2 - (sum q)^2) / m^2, without cancellation because both terms are exact
Statistics statistics_of(std::span<const ColumnSums> sums, std::span<const std::int16_t> exponents,
                         std::uint64_t rows) {
  Statistics result;
  for (std::size_t j = 0; j < sums.size(); ++j) {
    const std::uint64_t present = rows - sums[j].missing;
    result.present.push_back(present);
    if (present == 0) {
      result.mean.push_back(std::numeric_limits<double>::quiet_NaN());
      result.deviation.push_back(0);
      continue;
    }
    const double m = static_cast<double>(present);
    const auto sum = static_cast<Signed128>(sums[j].sum);
    const Word128 size = sum < 0 ? -static_cast<Word128>(sum) : static_cast<Word128>(sum);
    const Limbs spread = difference(times(limbs_of(sums[j].squares), present), square(size));
    // If all values are equal, so is their mean, without a rounding error.
    const double mean = spread == Limbs{} ? static_cast<double>(size / present)
                                          : to_double(limbs_of({size, 0})) / m;
    const int unit = exponents[j] - kBits;
    result.mean.push_back(std::ldexp(sum < 0 ? -mean : mean, unit));
    // Missing values count as the mean, which takes their place.
    const double all = std::sqrt(m * static_cast<double>(rows));
    result.deviation.push_back(std::ldexp(std::sqrt(to_double(spread)) / all, unit));
  }
  return result;
}

Statistics statistics_of(const Dataset& data) {
  const auto exponents = exponents_of(data);
  return statistics_of(sums_of(data, exponents), exponents, data.rows());
}

void fill_missing(Dataset& data, const Statistics& statistics) {
  for (std::size_t j = 0; j < statistics.mean.size(); ++j)
    if (std::isnan(statistics.mean[j]))
      throw ConfigError("column " +
                        (data.column_names.empty() ? std::to_string(j + 1)
                                                   : double_quoted(data.column_names[j])) +
                        " has no value in any row: leave it out with shared.objective.ignore");
  fill_missing(data, statistics.mean);
}

void fill_missing(Dataset& data, const std::vector<double>& fill) {
  const auto values = data.value.writable();
  for (std::size_t k = 0; k < values.size(); ++k)
    if (std::isnan(values[k])) values[k] = fill[data.dense() ? k % data.columns : data.column[k]];
  data.fill = fill;
}

}  // namespace starling::data
