#pragma once

// Reading a large text file is mostly reading its numbers. std::from_chars spends its time on
// branches that depend on the length of each one, so short decimals take a faster way here.
//
// Up to 15 digits are an exact double, and so is their power of ten. One division then gives the
// correctly rounded number, with the same bits as std::from_chars.

#include <algorithm>
#include <array>
#include <bit>
#include <charconv>
#include <cmath>
#include <cstdint>
#include <cstring>
#include <string_view>

#include "modules.h"

namespace starling::data {

// Loops over text take eight bytes at a time, with the first one in the lowest bits.
inline constexpr std::size_t kWordBytes = sizeof(std::uint64_t);
inline constexpr std::uint64_t kEachByte = 0x0101010101010101;
static_assert(std::endian::native == std::endian::little);

inline std::uint64_t word_at(const char* place) {
  std::uint64_t word = 0;
  std::memcpy(&word, place, kWordBytes);
  return word;
}

inline constexpr std::size_t kExactDigits = 15;
inline constexpr auto kPowersOfTen = [] {
  std::array<std::uint64_t, kExactDigits + 1> powers{1};
  for (std::size_t k = 1; k < powers.size(); ++k) powers[k] = 10 * powers[k - 1];
  return powers;
}();

// Appends the digits from `at` to `number`, which may overflow, and returns where they end.
inline std::size_t append_few_digits(std::string_view text, std::size_t at, std::uint64_t& number) {
  for (; at < text.size() && text[at] >= '0' && text[at] <= '9'; ++at)
    number = 10 * number + static_cast<std::uint64_t>(text[at] - '0');
  return at;
}

// The same, but the first eight digits need no branch.
[[gnu::always_inline]] inline std::size_t append_digits(std::string_view text, std::size_t at,
                                                        std::uint64_t& number) {
  if (text.size() < kWordBytes || at == text.size()) return append_few_digits(text, at, number);
  const std::size_t from = std::min(at, text.size() - kWordBytes);
  std::uint64_t word = (word_at(&text[from]) >> 8 * (at - from)) ^ '0' * kEachByte;
  const std::uint64_t above_nine = ((word + 0x76 * kEachByte) | word) & 0x80 * kEachByte;
  const auto digits = static_cast<std::size_t>(std::countr_zero(above_nine)) / 8;
  if (digits == 0) return at;
  word <<= 8 * (kWordBytes - digits);
  word = (word * 10 + (word >> 8)) & 0x00FF00FF00FF00FF;  // pairs of digits
  word = (word * 100 + (word >> 16)) & 0x0000FFFF0000FFFF;
  number = number * kPowersOfTen[digits] + ((word * 10'000 + (word >> 32)) & 0xFFFFFFFF);
  return append_few_digits(text, at + digits, number);
}

// Removes a finite number from the front of `text`. A '+' in front is accepted.
[[gnu::always_inline]] inline bool take_number(std::string_view& text, double& number) {
  if (text.starts_with('+')) text.remove_prefix(1);
  const std::size_t sign = text.starts_with('-');
  std::uint64_t whole = 0;
  const std::size_t point = append_few_digits(text, sign, whole);
  const bool has_point = point < text.size() && text[point] == '.';
  const std::size_t end = has_point ? append_digits(text, point + 1, whole) : point;
  const std::size_t decimals = end - point - has_point, digits = point - sign + decimals;
  if (digits > 0 && digits <= kExactDigits && (end == text.size() || (text[end] | ' ') != 'e')) {
    const auto exact = [](std::uint64_t n) { return static_cast<double>(std::int64_t(n)); };
    const double size = exact(whole) / exact(kPowersOfTen[decimals]);
    number = std::bit_cast<double>(std::bit_cast<std::uint64_t>(size) | std::uint64_t{sign} << 63);
    text.remove_prefix(end);
    return true;
  }
  const auto [stop, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  text.remove_prefix(static_cast<std::size_t>(stop - text.data()));
  return error == std::errc() && std::isfinite(number);
}

}  // namespace starling::data
