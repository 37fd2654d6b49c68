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
// The columns of the weights (row_weights.h) follow those of the rows.

using Words = std::vector<std::uint64_t>;

// The sums of some rows are words, so that those of several hosts add up word by word, modulo 2^64.
// A column has two words for the sum of q, and three for that of q^2. Each word but the last of a
// number holds kLimbBits bits, and leaves room for the carries of 2^14 hosts. If the rows may have
// missing values, a count for each column follows behind all sums.
inline constexpr std::size_t kSumWords = 5;
inline constexpr int kLimbBits = 50;

// The exponent of a column that has no value but 0.
inline constexpr std::int16_t kNoValue = -2000;

struct Statistics {
  std::vector<double> mean;       // over the rows that have a value; NaN if none has
  std::vector<double> deviation;  // of all rows; a missing value counts as the mean; 0: all equal
  std::vector<std::uint64_t> present = {};  // rows that have a value
};

// The least e of each column with |a| < 2^e for all its values.
std::vector<std::int16_t> exponents_of(const Dataset& data);
// Requires  exponents at least those of `data`; a value that is missing is not a number (NaN).
Words sums_of(const Dataset& data, std::span<const std::int16_t> exponents);
// From the form in agreement-1: for each column, two words for the sum and three for the squares,
// the highest first, and then the missing values.
Words sums_of_plain_numbers(std::span<const std::uint64_t> numbers);
// rows: of all hosts together.
Statistics statistics_of(std::span<const std::uint64_t> sums,
                         std::span<const std::int16_t> exponents, std::uint64_t rows);
// Of one data set.
Statistics statistics_of(const Dataset& data);

// Replaces missing values by the mean of their column, and keeps these means for test data.
//
// Errors  ConfigError: a column has no value in any row.
void fill_missing(Dataset& data, const Statistics& statistics);
void fill_missing(Dataset& data, const std::vector<double>& fill);

}  // namespace starling::data
