#pragma once

#include <array>
#include <cmath>
#include <cstdint>

#include "modules.h"

namespace starling::data {

// How often a column of numbers has each of the digits, which often stand for levels.
struct Codes {
  static constexpr std::size_t kDigits = 10;
  std::array<std::uint64_t, kDigits> digit{};
  std::uint64_t other = 0;

  void add(double value) {
    const bool is_digit = value >= 0 && value < kDigits && value == static_cast<int>(value);
    if (!std::isnan(value)) ++(is_digit ? digit[static_cast<std::size_t>(value)] : other);
  }
  std::uint64_t rows() const {
    std::uint64_t all = other;
    for (const std::uint64_t count : digit) all += count;
    return all;
  }
  // The number of different values, or more than kDigits if one is no digit.
  std::size_t values() const {
    std::size_t found = other > 0 ? kDigits + 1 : 0;
    for (const std::uint64_t count : digit) found += count > 0;
    return found;
  }
};

}  // namespace starling::data
