#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "node/data/data.h"

namespace starling::data {

// Mean and deviation of each column, with equal bits however the rows are divided among hosts.
//
// A value becomes the whole number q = round(a 2^(62 - e)), with one exponent e for each column.
// Sums of whole numbers are exact, so neither the order of the rows nor that of the hosts matters.

__extension__ typedef unsigned __int128 Word128;

// 192 bits, modulo 2^192.
struct Wide {
  Word128 low = 0;
  std::uint64_t high = 0;
  void add(const Wide& other) {
    low += other.low;
    high += other.high + (low < other.low);
  }
  bool operator==(const Wide&) const = default;
};

// The sums of one column over the rows of one host, or of all hosts.
struct ColumnSums {
  Word128 sum = 0;            // of q, in two's complement
  Wide squares;               // of q^2
  std::uint64_t missing = 0;  // rows without a value
  void add(const ColumnSums& other);
  bool operator==(const ColumnSums&) const = default;
};

// A column without a value has exponent kNoValue.
inline constexpr std::int16_t kNoValue = -2000;

struct Statistics {
  std::vector<double> mean;       // over the rows that have a value; NaN if none has
  std::vector<double> deviation;  // of all rows; a missing value counts as the mean; 0: all equal
  std::vector<std::uint64_t> present = {};  // rows that have a value
};

// The least e of each column with |a| < 2^e for all its values.
std::vector<std::int16_t> exponents_of(const Dataset& data);
// Requires  exponents at least those of `data`; a value that is missing is not a number (NaN).
std::vector<ColumnSums> sums_of(const Dataset& data, std::span<const std::int16_t> exponents);
// rows: of all hosts together.
Statistics statistics_of(std::span<const ColumnSums> sums, std::span<const std::int16_t> exponents,
                         std::uint64_t rows);
// Of one data set.
Statistics statistics_of(const Dataset& data);

// Replaces missing values by the mean of their column, and keeps these means for test data.
//
// Errors  ConfigError: a column has no value in any row.
void fill_missing(Dataset& data, const Statistics& statistics);
void fill_missing(Dataset& data, const std::vector<double>& fill);

}  // namespace starling::data
