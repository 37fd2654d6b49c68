// The mixing kernel. CMake compiles this file once per instruction set, each time in another
// namespace (STARLING_SIMD). Otherwise the linker could merge inline functions of two sets.

#include <cstddef>

#include <cstdint>
#include <type_traits>
#include "modules.h"

namespace starling::kernels::STARLING_SIMD {

namespace {

// A block stays in the L1 cache for all neighbors, so each vector is read from memory once.
constexpr std::size_t kBlock = 512;

template <class Real>
using BitsOf = std::conditional_t<sizeof(Real) == 4, std::uint32_t, std::uint64_t>;

template <class Real>
inline bool mix_block(const Real* own, const Real* previous, const Real* const* neighbors,
                      const Real* weights, std::size_t degree, Real omega, std::size_t offset,
                      std::size_t count, Real* out) {
  alignas(64) Real acc[kBlock];
  own += offset;
  if (degree == 0) {
    for (std::size_t k = 0; k < count; ++k) acc[k] = Real(0);
  } else {
    const Real* first = neighbors[0] + offset;
    const Real weight = weights[0];
    for (std::size_t k = 0; k < count; ++k) acc[k] = weight * (first[k] - own[k]);
  }
  for (std::size_t j = 1; j < degree; ++j) {
    const Real* other = neighbors[j] + offset;
    const Real weight = weights[j];
    for (std::size_t k = 0; k < count; ++k) acc[k] += weight * (other[k] - own[k]);
  }
  out += offset;
  if (previous) {
    previous += offset;
    for (std::size_t k = 0; k < count; ++k)
      acc[k] = previous[k] + omega * ((own[k] - previous[k]) + acc[k]);
  } else {
    for (std::size_t k = 0; k < count; ++k) acc[k] = own[k] + acc[k];
  }
  using Bits = BitsOf<Real>;
  Bits any = 0;
  for (std::size_t k = 0; k < count; ++k) {
    out[k] = acc[k];
    any |= __builtin_bit_cast(Bits, acc[k] - acc[k]);  // 0, or NaN
  }
  return any == 0;
}

// The same sums in one loop, which reads all vectors at once and so waits less for the memory.
template <std::size_t kDegree, class Real>
bool mix_few(const Real* own, const Real* const* neighbors, const Real* weights, std::size_t count,
             Real* __restrict out) {
  static_assert(kDegree == 1 || kDegree == 2);
  const Real *const first = neighbors[0], *const last = neighbors[kDegree - 1];
  const Real first_weight = weights[0], last_weight = weights[kDegree - 1];
  BitsOf<Real> any = 0;
  for (std::size_t k = 0; k < count; ++k) {
    Real acc = first_weight * (first[k] - own[k]);
    if constexpr (kDegree == 2) acc += last_weight * (last[k] - own[k]);
    acc = own[k] + acc;
    out[k] = acc;
    any |= __builtin_bit_cast(BitsOf<Real>, acc - acc);  // 0, or NaN
  }
  return any == 0;
}

template <class Real>
bool mix_all(const Real* own, const Real* previous, const Real* const* neighbors,
             const Real* weights, std::size_t degree, Real omega, std::size_t count, Real* out) {
  if (!previous && degree == 1) return mix_few<1>(own, neighbors, weights, count, out);
  if (!previous && degree == 2) return mix_few<2>(own, neighbors, weights, count, out);
  std::size_t offset = 0;
  bool finite = true;
  for (; offset + kBlock <= count; offset += kBlock)
    finite &= mix_block(own, previous, neighbors, weights, degree, omega, offset, kBlock, out);
  if (offset < count)
    finite &=
        mix_block(own, previous, neighbors, weights, degree, omega, offset, count - offset, out);
  return finite;
}

}  // namespace

bool mix_float(const float* own, const float* previous, const float* const* neighbors,
               const float* weights, std::size_t degree, float omega, std::size_t count,
               float* out) {
  return mix_all(own, previous, neighbors, weights, degree, omega, count, out);
}
bool mix_double(const double* own, const double* previous, const double* const* neighbors,
                const double* weights, std::size_t degree, double omega, std::size_t count,
                double* out) {
  return mix_all(own, previous, neighbors, weights, degree, omega, count, out);
}

}  // namespace starling::kernels::STARLING_SIMD
