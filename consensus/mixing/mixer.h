#pragma once

#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "topology/mixing_matrix.h"
#include "topology/spectrum.h"

namespace starling::mixing {

// The property of W that an algorithm or a mixer needs.
enum class GraphNeed {
  any,
  symmetric_static,   // one W, symmetric or pi-reversible, for the whole view
  doubly_stochastic,  // rows and columns sum to one; W may be directed and may change
  column_stochastic,  // columns sum to one, so that the sum is preserved
};

// What W is. The matrices of a schedule that changes are doubly stochastic.
enum class GraphNature {
  static_symmetric,          // or pi-reversible: a MixingMatrix
  static_doubly_stochastic,  // a DirectedMatrix whose rows and columns sum to one
  static_column_stochastic,  // a DirectedMatrix, columns only
  static_row_stochastic,     // a DirectedMatrix, rows only
  changing_symmetric,
  changing_directed,
};
std::string_view to_string(GraphNeed need);
std::string_view to_string(GraphNature nature);
bool satisfies(GraphNature nature, GraphNeed need);

class Relay;
struct SumRoute;

// One mix: K gossip steps, each one pass of the kernel (kernels/mix.h).
//
//   y_0 = v,   g_k = scale sum_j w_ij (y_k,j - y_k)
//   omega[k] = 0:   y_{k+1} = y_k + g_k
//   otherwise:      y_{k+1} = y_{k-1} + omega[k] ((y_k - y_{k-1}) + g_k)
//
// The result is P_K(W) v with P_K(1) = 1, so the mean is preserved.
struct MixPlan {
  double scale = 1;
  std::vector<double> omega;  // the momentum of each gossip step
  double contraction = 0;     // the largest factor on the disagreement over the whole mix, attained
  double low = 0, high = 0;   // the interval that contains the spectrum of P_K(W) off the mean
  std::shared_ptr<const Relay> relay;        // its rounds replace W; null: every gossip step uses W
  std::shared_ptr<const SumRoute> sum = {};  // replaces the kernel; null: a mean of Real values

  int steps() const { return static_cast<int>(omega.size()); }
};

// A mixer: how values spread through a graph of known spectrum. Its name is a value of
// shared.mixing.acceleration. To add one, write its functions and its entry in mixer.cc.
struct MixerEntry {
  std::string_view name;
  std::string_view summary;
  std::string_view source;
  // Requires  steps >= 1; the W that is mixed with and its spectrum, the same on every node.
  MixPlan (*make)(const MixingMatrix& matrix, const Spectrum& spectrum, int steps);
  // The least K whose contraction is at most the target.
  long long (*steps_for)(const MixingMatrix& matrix, const Spectrum& spectrum, double target);
  GraphNeed needs = GraphNeed::symmetric_static;
};

std::span<const MixerEntry> all_mixers();
const MixerEntry* find_mixer(std::string_view name);  // null: unknown

MixPlan plain_mix(const Spectrum& spectrum, int steps);
MixPlan relay_mix(const MixingMatrix& matrix, int steps);

}  // namespace starling::mixing
