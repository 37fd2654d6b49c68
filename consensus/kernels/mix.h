#pragma once

#include <algorithm>
#include <cstddef>
#include <span>
#include <string_view>

#include "modules.h"

namespace starling::kernels {

// One gossip step of one node on `count` coordinates, in a fixed order.
//
//   acc = w_1 (x_1 - own);  acc += w_j (x_j - own)  for j = 2 .. degree, in ascending NodeId
//   previous null:   out = own + acc
//   otherwise:       out = previous + omega ((own - previous) + acc)
//
// One product and one sum at a time give the same bits on every processor and at every vector
// width. If all nodes agree, the step changes no bit.
//
// Returns whether all results are finite.
//
// Shapes    own, previous, out, neighbors[j]: count values, any alignment; weights: degree.
// Requires  out overlaps no input, but it may be previous.
// Cost      memory bound: reads degree + 1 or 2 vectors, writes one.
template <class Real>
using MixKernel = bool (*)(const Real* own, const Real* previous, const Real* const* neighbors,
                           const Real* weights, std::size_t degree, Real omega, std::size_t count,
                           Real* out);

// out += excess own, for a row of W that does not sum to one (GossipRow::excess).
template <class Real>
void add_excess(Real excess, const Real* own, std::size_t count, Real* out) {
  if (excess == 0) return;
  for (std::size_t k = 0; k < count; ++k) out[k] += excess * own[k];
}

// The fastest version that this processor runs.
template <class Real>
MixKernel<Real> mix_kernel();

// One gossip step of one node by its row of W: the kernel, and what it does not do. A node that
// only keeps its own value, or only takes that of one neighbor, copies it without rounding.
// Returns false if the kernel has computed a value that is not finite.
template <class Real>
bool mix_row(const Real* own, const Real* previous, std::span<const Real* const> neighbors,
             const Real* weights, Real omega, Real excess, std::size_t count, Real* out) {
  const bool keeps = neighbors.empty(), takes = neighbors.size() == 1 && weights[0] == 1;
  if (!previous && excess == 0 && (keeps || takes)) {
    std::copy_n(keeps ? own : neighbors[0], count, out);
    return true;
  }
  const bool finite = mix_kernel<Real>()(own, previous, neighbors.data(), weights, neighbors.size(),
                                         omega, count, out);
  add_excess(excess, own, count, out);
  return finite;
}

// All versions that this processor runs, the fastest last, for tests and benchmarks.
template <class Real>
struct NamedMixKernel {
  std::string_view name;
  MixKernel<Real> kernel;
};
template <class Real>
std::span<const NamedMixKernel<Real>> mix_kernels();

}  // namespace starling::kernels
