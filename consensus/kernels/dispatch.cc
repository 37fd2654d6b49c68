// Chooses the fastest version of each kernel that this processor runs. The *_simd.cc files define
// the kernels, once per instruction set.

#include <type_traits>
#include <vector>

#include "consensus/kernels/mix.h"
#include "consensus/kernels/product.h"
#include "consensus/kernels/row_blocks.h"
#include "consensus/kernels/team.h"

namespace starling::kernels {

#define STARLING_DECLARE_KERNELS(set)                                                             \
  namespace set {                                                                                 \
  bool mix_float(const float*, const float*, const float* const*, const float*, std::size_t,      \
                 float, std::size_t, float*);                                                     \
  bool mix_double(const double*, const double*, const double* const*, const double*, std::size_t, \
                  double, std::size_t, double*);                                                  \
  void multiply_alone(const MatrixProduct<float>&);                                               \
  void multiply_alone(const MatrixProduct<double>&);                                              \
  extern const RowBlockKernels kRowBlocks;                                                        \
  }
STARLING_DECLARE_KERNELS(baseline)
#if defined(__x86_64__)
STARLING_DECLARE_KERNELS(v3)
STARLING_DECLARE_KERNELS(v4)
#endif
#undef STARLING_DECLARE_KERNELS

namespace {

#if defined(__x86_64__)
bool runs_v3() {
  return __builtin_cpu_supports("avx2") && __builtin_cpu_supports("fma") &&
         __builtin_cpu_supports("bmi2");
}
bool runs_v4() {
  return __builtin_cpu_supports("avx512f") && __builtin_cpu_supports("avx512vl") &&
         __builtin_cpu_supports("avx512bw") && __builtin_cpu_supports("avx512dq");
}
#endif

template <class Real>
std::vector<NamedMixKernel<Real>> available_mix() {
  std::vector<NamedMixKernel<Real>> kernels;
  const auto add = [&](std::string_view name, auto for_float, auto for_double) {
    if constexpr (std::is_same_v<Real, float>)
      kernels.push_back({name, for_float});
    else
      kernels.push_back({name, for_double});
  };
  add("baseline", baseline::mix_float, baseline::mix_double);
#if defined(__x86_64__)
  if (runs_v3()) add("x86-64-v3", v3::mix_float, v3::mix_double);
  if (runs_v4()) add("x86-64-v4", v4::mix_float, v4::mix_double);
#endif
  return kernels;
}

std::vector<RowBlockKernels> available_row_blocks() {
  std::vector<RowBlockKernels> kernels = {baseline::kRowBlocks};
#if defined(__x86_64__)
  if (runs_v3()) kernels.push_back(v3::kRowBlocks);
  if (runs_v4()) kernels.push_back(v4::kRowBlocks);
#endif
  return kernels;
}

}  // namespace

template <class Real>
std::span<const NamedMixKernel<Real>> mix_kernels() {
  static const std::vector<NamedMixKernel<Real>> kernels = available_mix<Real>();
  return kernels;
}

template <class Real>
MixKernel<Real> mix_kernel() {
  static const MixKernel<Real> fastest = mix_kernels<Real>().back().kernel;
  return fastest;
}

template std::span<const NamedMixKernel<float>> mix_kernels<float>();
template std::span<const NamedMixKernel<double>> mix_kernels<double>();
template MixKernel<float> mix_kernel<float>();
template MixKernel<double> mix_kernel<double>();

std::span<const RowBlockKernels> row_block_kernels() {
  static const std::vector<RowBlockKernels> kernels = available_row_blocks();
  return kernels;
}

// Each thread copies its columns of B, so it pays to divide the columns rather than the rows.
template <class Real>
void multiply_matrices(const MatrixProduct<Real>& product) {
  constexpr std::size_t kStrip = 32;
  void (*fastest)(const MatrixProduct<Real>&) = baseline::multiply_alone;
#if defined(__x86_64__)
  // Both have the same bits. Fewer columns would leave the wider registers partly empty.
  if (runs_v3()) fastest = v3::multiply_alone;
  if (runs_v4() && product.columns >= 2 * kStrip) fastest = v4::multiply_alone;
#endif
  const std::size_t strips = (product.columns + kStrip - 1) / kStrip;
  const bool by_columns = strips >= Team::size();
  const std::uint64_t work = product.rows * product.inner * product.columns / kProductsPerWork;
  in_ranges(by_columns ? strips : product.rows, work, [&](std::size_t begin, std::size_t end) {
    MatrixProduct<Real> part = product;
    const std::size_t i = by_columns ? 0 : begin, j = by_columns ? begin * kStrip : 0;
    if (by_columns)
      part.columns = std::min(end * kStrip, product.columns) - j;
    else
      part.rows = end - begin;
    part.a_row += i;
    part.b += j * part.b_column;
    part.c += i * part.c_row + j;
    if (part.s) part.s += i * part.s_row + j;
    fastest(part);
  });
}
template void multiply_matrices(const MatrixProduct<float>&);
template void multiply_matrices(const MatrixProduct<double>&);

}  // namespace starling::kernels
