// Dense products, compiled once per instruction set like mix_simd.cc.
//
// A tile of C stays in the registers while k runs. Each k reads one or two vectors of B, and one
// number from each row of A. So A may have any layout, and only a narrow strip of B is copied, to
// stay in the L1 cache. A library would copy both factors, and need an image's patches as a matrix;
// for the small layers of a local step, that takes longer than the products.
#include <cstring>
#if defined(__FMA__)
#include <immintrin.h>
#endif

#include "consensus/kernels/product.h"

namespace starling::kernels::STARLING_SIMD {
namespace {

// The fusion is explicit, because a compiler could decide differently for each size of a tile.
#if defined(__AVX512F__)
constexpr std::size_t kBytes = 64;
#elif defined(__FMA__)
constexpr std::size_t kBytes = 32;
#else
constexpr std::size_t kBytes = 16;
#endif
template <class Real>
struct Register {
  using Type __attribute__((vector_size(kBytes))) = Real;
  static constexpr std::size_t kLanes = kBytes / sizeof(Real);

  static Type load(const Real* from) {
    Type lanes;
    std::memcpy(&lanes, from, sizeof lanes);
    return lanes;
  }
  static Type plus_product(Type sum, Real a, Type b) {
#if defined(__AVX512F__)
    if constexpr (sizeof(Real) == sizeof(float))
      return _mm512_fmadd_ps(_mm512_set1_ps(a), b, sum);
    else
      return _mm512_fmadd_pd(_mm512_set1_pd(a), b, sum);
#elif defined(__FMA__)
    if constexpr (sizeof(Real) == sizeof(float))
      return _mm256_fmadd_ps(_mm256_set1_ps(a), b, sum);
    else
      return _mm256_fmadd_pd(_mm256_set1_pd(a), b, sum);
#else
    return sum + a * b;
#endif
  }
};

constexpr std::size_t kTileRows = 6;  // with two vectors each, a tile fills 15 of 16 registers
constexpr std::size_t kDepth = 256, kBlockRows = 240;  // of a block of A, for the L2 cache

std::size_t least(std::size_t a, std::size_t b) { return a < b ? a : b; }

// The rows from `first` on, in tiles of kRows and then in one smaller tile.
template <class Real, std::size_t kVectors, std::size_t kRows = kTileRows>
void multiply_tiles(const MatrixProduct<Real>& p, std::size_t first = 0) {
  using R = Register<Real>;
  for (; first + kRows <= p.rows; first += kRows) {
    typename R::Type sum[kRows][kVectors];
    const Real* a[kRows];
#pragma GCC unroll 6
    for (std::size_t r = 0; r < kRows; ++r) {
      a[r] = p.a + p.a_row[first + r];
      __builtin_prefetch(p.c + (first + r) * p.c_row);
      __builtin_prefetch(p.c + (first + r) * p.c_row + p.columns - 1);
      for (std::size_t v = 0; v < kVectors; ++v) sum[r][v] = typename R::Type{};
    }
    const Real* b = p.b;
    for (const std::size_t *k = p.a_column, *end = k + p.inner; k != end; ++k, b += p.b_row)
#pragma GCC unroll 6
      for (std::size_t r = 0; r < kRows; ++r)
        for (std::size_t v = 0; v < kVectors; ++v)
          sum[r][v] = R::plus_product(sum[r][v], a[r][*k], R::load(b + v * R::kLanes));
#pragma GCC unroll 6
    for (std::size_t r = 0; r < kRows; ++r)
#pragma GCC unroll 2
      for (std::size_t v = 0; v < kVectors; ++v) {
        const std::size_t j = v * R::kLanes;
        const Real* const s = p.s ? p.s + (first + r) * p.s_row + j : nullptr;
        Real* const c = p.c + (first + r) * p.c_row + j;
        typename R::Type result = sum[r][v];
        if (j + R::kLanes <= p.columns) {
          if (s) result += R::load(s);
          std::memcpy(c, &result, sizeof result);
        } else {
          for (std::size_t l = 0; j + l < p.columns; ++l) c[l] = s ? result[l] + s[l] : result[l];
        }
      }
  }
  if constexpr (kRows > 1)
    if (first < p.rows) multiply_tiles<Real, kVectors, kRows - 1>(p, first);
}

// Requires  at most kVectors of columns, and at most kDepth as `inner`.
template <class Real, std::size_t kVectors>
void multiply_strip(MatrixProduct<Real> p) {
  constexpr std::size_t kWidth = kVectors * Register<Real>::kLanes;
  alignas(64) Real strip[kDepth * kWidth];
  const bool is_whole = p.b_column == 1 && p.columns == kWidth;
  if (!is_whole || (p.rows > kTileRows && p.b_row != kWidth)) {
    if (is_whole) {
      for (std::size_t k = 0; k < p.inner; ++k)
        std::memcpy(strip + k * kWidth, p.b + k * p.b_row, kWidth * sizeof(Real));
    } else {
      std::memset(strip, 0, p.inner * kWidth * sizeof(Real));
      for (std::size_t j = 0; j < p.columns; ++j)
        for (std::size_t k = 0; k < p.inner; ++k)
          strip[k * kWidth + j] = p.b[k * p.b_row + j * p.b_column];
    }
    p.b = strip;
    p.b_row = kWidth;
  }
  multiply_tiles<Real, kVectors>(p);
}

template <class Real>
void multiply_blocks(const MatrixProduct<Real>& whole) {
  constexpr std::size_t kLanes = Register<Real>::kLanes;
  for (std::size_t i = 0; i < whole.rows; i += kBlockRows)
    for (std::size_t k = 0; k < whole.inner; k += kDepth)
      for (std::size_t j = 0; j < whole.columns; j += 2 * kLanes) {
        MatrixProduct<Real> p = whole;
        p.rows = least(kBlockRows, whole.rows - i);
        p.inner = least(kDepth, whole.inner - k);
        p.columns = least(2 * kLanes, whole.columns - j);
        p.a_row += i;
        p.a_column += k;
        p.b += k * p.b_row + j * p.b_column;
        p.c += i * p.c_row + j;
        if (k > 0) {
          p.s = p.c;
          p.s_row = p.c_row;
        } else if (p.s) {
          p.s += i * p.s_row + j;
        }
        p.columns > kLanes ? multiply_strip<Real, 2>(p) : multiply_strip<Real, 1>(p);
      }
}

}  // namespace

void multiply_alone(const MatrixProduct<float>& product) { multiply_blocks(product); }
void multiply_alone(const MatrixProduct<double>& product) { multiply_blocks(product); }

}  // namespace starling::kernels::STARLING_SIMD
