#pragma once

#include <cmath>
#include <cstdint>
#include <limits>
#include <vector>

#include "modules.h"

namespace starling::program {

// A double of any size as whole numbers that nodes can mask and add modulo 2^64. Nobody has to
// agree on an exponent first, or to reveal one, at the price of kWideWords words for one value.
//
// Word k is digit k of a number in fixed point. It has room for the carries of 2^19 nodes. The last
// word counts the values that are not finite.
inline constexpr int kWideDigitBits = 44, kWideDigits = 48, kWideLeastExponent = -1074;
inline constexpr std::size_t kWideWords = kWideDigits + 1;

inline void append_wide(std::vector<std::uint64_t>& words, double value) {
  const std::size_t first = words.size();
  words.resize(first + kWideWords);
  words.back() = !std::isfinite(value);
  for (int k = kWideDigits; std::isfinite(value) && k-- > 0;) {
    const int exponent = kWideLeastExponent + k * kWideDigitBits;
    const double digit = std::trunc(std::ldexp(value, -exponent));
    value -= std::ldexp(digit, exponent);
    words[first + static_cast<std::size_t>(k)] =
        static_cast<std::uint64_t>(static_cast<std::int64_t>(digit));
  }
}

// NaN if a summand was not finite.
inline double wide_value(const std::uint64_t* words) {
  double value = words[kWideDigits] == 0 ? 0 : std::numeric_limits<double>::quiet_NaN();
  for (int k = kWideDigits; k-- > 0;)
    value += std::ldexp(static_cast<double>(static_cast<std::int64_t>(words[k])),
                        kWideLeastExponent + k * kWideDigitBits);
  return value;
}

}  // namespace starling::program
