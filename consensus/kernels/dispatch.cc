// Chooses the fastest version of each kernel that this processor runs. The *_simd.cc files define
// the kernels, once per instruction set.

#include <type_traits>
#include <vector>

#include "consensus/kernels/mix.h"
#include "consensus/kernels/product.h"
#include "consensus/kernels/row_blocks.h"

namespace starling::kernels {

#define STARLING_DECLARE_KERNELS(set)                                                             \
  namespace set {                                                                                 \
  bool mix_float(const float*, const float*, const float* const*, const float*, std::size_t,      \
                 float, std::size_t, float*);                                                     \
  bool mix_double(const double*, const double*, const double* const*, const double*, std::size_t, \
                  double, std::size_t, double*);                                                  \
  void add_product(const MatrixView&, const MatrixView&, Transposed, double*);                    \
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

void add_product(const MatrixView& a, const MatrixView& b, Transposed which, double* c) {
#if defined(__x86_64__)
  static const auto fastest = runs_v3() ? v3::add_product : baseline::add_product;  // v4 has none
#else
  static const auto fastest = baseline::add_product;
#endif
  fastest(a, b, which, c);
}

}  // namespace starling::kernels
