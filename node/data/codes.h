#pragma once

#include <array>
#include <cmath>
#include <cstdint>
#include <span>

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

// The rows of each value, as long as a column has at most three. Its rows, its mean and its
// deviation are three equations, so they give these counts away.
class FewValues {
 public:
  static constexpr std::size_t kMost = 3;
  struct Value {
    double number = 0;
    std::uint64_t rows = 0;
  };

  void add(double number, std::uint64_t rows = 1) {
    if (std::isnan(number) || rows == 0) return;
    rows_ += rows;
    if (varied_) return;
    std::size_t k = 0;
    while (k < size_ && values_[k].number != number) ++k;
    varied_ = k == values_.size();
    if (varied_) return;
    if (k == size_) values_[size_++].number = number;
    values_[k].rows += rows;
  }
  std::uint64_t rows() const { return rows_; }
  bool varied() const { return varied_; }
  std::span<const Value> values() const { return {values_.data(), varied_ ? 0 : size_}; }

 private:
  std::array<Value, kMost> values_{};
  std::size_t size_ = 0;
  std::uint64_t rows_ = 0;
  bool varied_ = false;
};

}  // namespace starling::data
