#include "node/data/statistics.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <limits>
#include <ranges>

#include "consensus/kernels/row_blocks.h"
#include "consensus/kernels/team.h"
#include "consensus/kernels/vectorized.h"
#include "node/cli/error.h"
#include "node/data/loaders/loaders.h"
#include "node/data/row_weights.h"

namespace starling::data {
namespace {

__extension__ typedef unsigned __int128 Word128;
__extension__ typedef __int128 Signed128;
constexpr int kBits = 62;  // |q| <= 2^62

// 256 bits, least significant limb first.
using Limbs = std::array<std::uint64_t, 4>;

constexpr std::uint64_t kLimbMask = (std::uint64_t{1} << kLimbBits) - 1;

Limbs limbs_of(Word128 low, std::uint64_t high = 0) {
  return {static_cast<std::uint64_t>(low), static_cast<std::uint64_t>(low >> 64), high, 0};
}

Word128 two_words(const std::uint64_t* words) { return Word128{words[1]} << 64 | words[0]; }

// The words of a column are plain numbers of 128 and 192 bits so far.
inline void add_to_sum(Signed128 more, std::uint64_t* words) {
  const Word128 sum = two_words(words) + static_cast<Word128>(more);
  words[0] = static_cast<std::uint64_t>(sum);
  words[1] = static_cast<std::uint64_t>(sum >> 64);
}

// high  the third word of the number; all bits for a small negative one
inline void add_to_squares(Word128 more, std::uint64_t high, std::uint64_t* words) {
  const Word128 low = two_words(words + 2) + more;
  words[2] = static_cast<std::uint64_t>(low);
  words[3] = static_cast<std::uint64_t>(low >> 64);
  words[4] += high + (low < more);
}

inline void add_value(std::int64_t q, std::uint64_t* words) {
  add_to_sum(q, words);
  add_to_squares(static_cast<Word128>(Signed128{q} * q), 0, words);
}

// The same for the sums of RowBlockKernels::limbs, which are `stride` apart.
void add_limbs(const double* sums, std::size_t stride, std::uint64_t* words) {
  constexpr int kLimb = 21;
  const auto whole = [&](std::size_t k, int bits) {
    return Signed128{static_cast<std::int64_t>(std::ldexp(sums[k * stride], -bits))};
  };
  add_to_sum(whole(0, kLimb) * (1 << kLimb) + whole(1, 0), words);
  for (std::size_t k = 2; k < kLimbSums; ++k) {
    const int bits = kLimb * static_cast<int>(kLimbSums - 1 - k);
    const Signed128 term = whole(k, bits) * (k % 2 == 1 ? 2 : 1);  // h m and m l count twice
    add_to_squares(static_cast<Word128>(term) << bits,
                   static_cast<std::uint64_t>(term >> std::min(128 - bits, 127)), words);
  }
}

void make_room_for_carries(std::uint64_t* words) {
  const Word128 sum = two_words(words), low = two_words(words + 2);
  words[0] &= kLimbMask;
  words[1] = static_cast<std::uint64_t>(sum >> kLimbBits);
  words[2] &= kLimbMask;
  words[3] = static_cast<std::uint64_t>(low >> kLimbBits) & kLimbMask;
  words[4] = static_cast<std::uint64_t>(low >> 2 * kLimbBits) | words[4] << (128 - 2 * kLimbBits);
}

Signed128 sum_in(const std::uint64_t* words) {
  return Signed128{static_cast<std::int64_t>(words[1])} * (Signed128{1} << kLimbBits) + words[0];
}

Limbs squares_in(const std::uint64_t* words) {
  const Word128 lower = (Word128{words[3]} << kLimbBits) + words[2];
  const Word128 low = lower + (Word128{words[4]} << 2 * kLimbBits);
  return limbs_of(low, (words[4] >> (128 - 2 * kLimbBits)) + (low < lower));
}

// Calls visit(column, value) for the entries in some columns, and ahead(column) some entries
// earlier. The columns of a wide set lie far apart in memory.
template <class Ahead, class Visit>
void visit_entries(const Dataset& data, std::size_t begin, std::size_t end, Ahead ahead,
                   Visit visit) {
  constexpr std::size_t kAhead = 24, kPiece = 4096;
  if (constexpr std::size_t kCachedColumns = 4096;
      end - begin == data.columns && end <= kCachedColumns) {
    for (const auto [column, value] : std::views::zip(data.column, data.value))
      visit(column, value);
    return;
  }
  std::uint32_t own[kPiece];  // positions in the piece
  for (std::size_t first = 0; first < data.column.size(); first += kPiece) {
    const double* const value = data.value.data() + first;
    const std::uint32_t* const column = data.column.data() + first;
    std::size_t count = 0;
    for (std::uint32_t k = 0; k < std::min(kPiece, data.column.size() - first); ++k) {
      own[count] = k;
      count += column[k] - begin < end - begin;  // a branch would be a guess
    }
    for (std::size_t k = 0; k < count; ++k) {
      ahead(column[own[std::min(k + kAhead, count - 1)]]);
      visit(column[own[k]], value[own[k]]);
    }
  }
}

// Calls job(begin, end) for ranges of columns. Each thread has enough of them to share few cache
// lines with the others.
template <class Job>
void in_ranges_of_columns(const Dataset& data, const Job& job) {
  constexpr std::size_t kGroup = 64, kWorkOfValue = 8;
  const std::size_t groups = std::max<std::size_t>(data.columns / kGroup, 1);
  in_ranges(groups, kWorkOfValue * (data.value.size() + data.narrow.size()),
            [&](std::size_t first, std::size_t last) {
              job(first * kGroup, last == groups ? data.columns : last * kGroup);
            });
}

// As visit_entries(), for all values.
template <class Ahead, class Visit>
void visit_values(const Dataset& data, Ahead ahead, Visit visit) {
  in_ranges_of_columns(data, [&](std::size_t begin, std::size_t end) {
    if (!data.dense()) return visit_entries(data, begin, end, ahead, visit);
    const auto visit_rows = [&](const auto* first) {
      vectorized([=, rows = data.rows(), columns = data.columns] {  // which no store can change
        for (std::uint64_t row = 0; row < rows; ++row)
          for (std::size_t j = begin; j < end; ++j) visit(j, first[row * columns + j]);
      });
    };
    data.narrow.empty() ? visit_rows(data.value.data()) : visit_rows(data.narrow.data());
  });
}

// sums_of() with vector instructions. False if the rows are sparse, have gaps, or have tiny
// values.
bool add_dense_values(const Dataset& data, std::span<const std::int16_t> exponents,
                      std::uint64_t* words) {
  constexpr std::size_t kCachedColumns = 2048;
  if (!data.dense() || data.fills_missing) return false;
  std::vector<double> units;
  for (const int exponent : exponents)
    units.push_back(exponent == kNoValue ? 0 : std::ldexp(1.0, kBits - exponent));
  if (!std::ranges::all_of(units, [](double unit) { return std::isfinite(unit); })) return false;
  in_ranges_of_columns(data, [&](std::size_t first, std::size_t last) {
    std::vector<double> sums;
    for (std::uint64_t row = 0; row < data.rows(); row += kExactLimbRows)
      for (std::size_t begin = first; begin < last; begin += kCachedColumns) {
        const std::size_t rows = std::min<std::uint64_t>(kExactLimbRows, data.rows() - row),
                          width = std::min(kCachedColumns, last - begin),
                          at = row * data.columns + begin;
        sums.assign(kLimbSums * width, 0);
        if (data.narrow.empty())
          row_blocks().limbs(&data.value[at], rows, width, data.columns, &units[begin],
                             sums.data());
        else
          row_blocks().narrow_limbs(&data.narrow[at], rows, width, data.columns, &units[begin],
                                    sums.data());
        for (std::size_t j = 0; j < width; ++j)
          add_limbs(&sums[j], width, words + kSumWords * (begin + j));
      }
  });
  return true;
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

std::vector<std::int16_t> exponents_of(const Dataset& data) {
  std::vector<double> sizes(summed_columns(data), 0.0);
  double* const largest = sizes.data();
  // If the value is NaN, std::max returns its first argument.
  const auto add = [=](std::size_t j, double value) {
    largest[j] = std::max(largest[j], std::abs(value));
  };
  visit_values(
      data, [=](std::size_t j) { __builtin_prefetch(largest + j); }, add);
  for_each_weight(data, add);
  std::vector<std::int16_t> exponents(sizes.size(), kNoValue);
  for (std::size_t j = 0; j < sizes.size(); ++j)
    if (sizes[j] > 0) exponents[j] = static_cast<std::int16_t>(std::ilogb(sizes[j]) + 1);
  return exponents;
}

Words sums_of(const Dataset& data, std::span<const std::int16_t> exponents) {
  const std::size_t columns = summed_columns(data);
  Words all((kSumWords + data.fills_missing) * columns);
  std::uint64_t *const sums = all.data(), *const missing = sums + kSumWords * columns;
  const bool counts_missing = data.fills_missing;
  const auto ahead = [=](std::size_t j) {
    __builtin_prefetch(&exponents[j]);
    __builtin_prefetch(sums + kSumWords * j);
    __builtin_prefetch(sums + kSumWords * j + kSumWords - 1);
  };
  const auto add = [=](std::size_t j, double value) {
    constexpr int kBias = 1023, kFractionBits = 52;  // of a double
    if (counts_missing && std::isnan(value)) return void(++missing[j]);
    // Multiplying by 2^shift is exact, and much faster than ldexp.
    const int shift = kBits - exponents[j];
    const double scaled =
        std::abs(shift) < kBias
            ? value *
                  std::bit_cast<double>(static_cast<std::uint64_t>(shift + kBias) << kFractionBits)
            : std::ldexp(value, shift);
    add_value(static_cast<std::int64_t>(std::rint(scaled)), sums + kSumWords * j);
  };
  if (!add_dense_values(data, exponents, sums)) visit_values(data, ahead, add);
  for_each_weight(data, add);
  for (std::size_t j = 0; j < columns; ++j) make_room_for_carries(sums + kSumWords * j);
  return all;
}

// deviation^2 = (m sum q^2 - (sum q)^2) / m^2, without cancellation because both terms are exact
Statistics statistics_of(std::span<const std::uint64_t> sums,
                         std::span<const std::int16_t> exponents, std::uint64_t rows) {
  const std::size_t columns = exponents.size();
  const auto missing = sums.subspan(kSumWords * columns);
  Statistics result{std::vector<double>(columns), std::vector<double>(columns), Words(columns)};
  for (std::size_t j = 0; j < columns; ++j) {
    const std::uint64_t present = result.present[j] = rows - (missing.empty() ? 0 : missing[j]);
    if (present == 0) result.mean[j] = std::numeric_limits<double>::quiet_NaN();
    if (present == 0 || exponents[j] == kNoValue) continue;
    const double m = static_cast<double>(present);
    const Signed128 sum = sum_in(&sums[kSumWords * j]);
    const Word128 size = sum < 0 ? -static_cast<Word128>(sum) : static_cast<Word128>(sum);
    const Limbs spread = difference(times(squares_in(&sums[kSumWords * j]), present), square(size));
    // If all values are equal, so is their mean, without a rounding error.
    const Word128 each = spread == Limbs{} ? size / present : 0;
    const double mean =
        spread == Limbs{} ? static_cast<double>(each) : to_double(limbs_of(size)) / m;
    const int unit = exponents[j] - kBits;
    result.mean[j] = std::ldexp(sum < 0 ? -mean : mean, unit);
    // Missing values count as the mean, which takes their place.
    const double all = std::sqrt(m * static_cast<double>(rows));
    result.deviation[j] = std::ldexp(std::sqrt(to_double(spread)) / all, unit);
  }
  return result;
}

Words sums_of_plain_numbers(std::span<const std::uint64_t> numbers) {
  const std::size_t columns = numbers.size() / (kSumWords + 1);
  Words sums(numbers.size());
  for (std::size_t j = 0; j < columns; ++j) {
    const std::uint64_t* const from = &numbers[(kSumWords + 1) * j];
    std::ranges::copy(std::array{from[1], from[0], from[4], from[3], from[2]},
                      &sums[kSumWords * j]);
    make_room_for_carries(&sums[kSumWords * j]);
    sums[kSumWords * columns + j] = from[kSumWords];
  }
  return sums;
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
