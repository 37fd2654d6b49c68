#pragma once

#include <bit>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <numbers>
#include <span>
#include <type_traits>

#include "modules.h"

// Arithmetic that returns the same bits on every machine.
namespace starling::objectives {

// sum_k a_k b_k as eight running sums that are added at the end. With one running sum the compiler
// could not use vector registers; with eight, their width does not change the result.
template <class Real>
double dot_in_order(const Real* a, const Real* b, std::size_t size) {
  double lane[8] = {};
  std::size_t k = 0;
  for (; k + 8 <= size; k += 8)
    for (std::size_t l = 0; l < 8; ++l) lane[l] += static_cast<double>(a[k + l]) * b[k + l];
  for (std::size_t l = 0; k < size; ++k, ++l) lane[l] += static_cast<double>(a[k]) * b[k];
  return ((lane[0] + lane[1]) + (lane[2] + lane[3])) + ((lane[4] + lane[5]) + (lane[6] + lane[7]));
}

// y += factor * x
inline void add_scaled(double* y, double factor, const double* x, std::size_t size) {
  for (std::size_t k = 0; k < size; ++k) y[k] += factor * x[k];
}

// Without a branch, so that the compiler uses vectors: only a full exponent carries into the sign.
template <class Real>
bool all_finite(std::span<const Real> numbers) {
  using Bits = std::conditional_t<sizeof(Real) == sizeof(float), std::uint32_t, std::uint64_t>;
  constexpr auto kExponent = std::bit_cast<Bits>(std::numeric_limits<Real>::infinity());
  constexpr auto kOne = std::bit_cast<Bits>(std::numeric_limits<Real>::min());
  Bits carries = 0;
  for (const Real number : numbers) carries |= (std::bit_cast<Bits>(number) & kExponent) + kOne;
  return carries >> (std::numeric_limits<Bits>::digits - 1) == 0;
}

// The random numbers of the reference problems. SplitMix64 takes five lines in any language, so
// other programs can generate the same problems. Everything else uses topology/random.h.
class SplitMix64 {
 public:
  explicit SplitMix64(std::uint64_t seed) : state_(seed) {}
  std::uint64_t bits() {
    std::uint64_t z = state_ += kStep;
    z = (z ^ (z >> 30)) * 0xBF58476D1CE4E5B9u;
    z = (z ^ (z >> 27)) * 0x94D049BB133111EBu;
    return z ^ (z >> 31);
  }
  double uniform() { return static_cast<double>(bits() >> 11) * 0x1p-53; }  // [0, 1)
  double symmetric() { return 2 * uniform() - 1; }                          // [-1, 1)
  double normal() {
    const double u = uniform(), v = uniform();
    return std::sqrt(-2 * std::log(1 - u)) * std::cos(2 * std::numbers::pi * v);
  }
  void skip(std::uint64_t draws) { state_ += kStep * draws; }

 private:
  static constexpr std::uint64_t kStep = 0x9E3779B97F4A7C15u;
  std::uint64_t state_;
};

}  // namespace starling::objectives
