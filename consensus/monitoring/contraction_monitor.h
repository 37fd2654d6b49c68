#pragma once

#include <array>
#include <cstdint>
#include <optional>

#include "consensus/mixing/mixer.h"
#include "consensus/program/piggyback.h"
#include "topology/graph.h"

namespace starling::monitoring {

// Compares the contraction of the mixes with the promised one during the run. All nodes reach the
// same result.
//
// A probe v travels with the first mix of each step: one scalar per node, with pi-mean zero, mixed
// by the weights and the plan of the vectors. It continues from one agreement round to the next, so
// it is a power iteration on P_K(W): an eigenvalue outside the assumed interval soon dominates it.
//
//   s, e      the probe at the start of an agreement round, and after its T mixes
//   promise   |e| <= c^T |s| in the pi-norm, c the plan's contraction
//   known     the largest u_i = sqrt(n pi_i) |v_i| of s and of e, which travel as maxima;
//             max u / sqrt(n) <= |v| <= max u
//   bound     |s| <= B: first B = max u(s), then the smaller of c^T B and max u
//   breach    max u(e) > sqrt(n) (c^T B + rounding); or all e_i have the same sign, which means
//   that
//             the mean is not preserved
//
// In exact arithmetic a promise that holds never causes a breach. If the real factor per mix is g
// times the promised one, a breach follows after about log(n) / log(g) mixes: B shrinks as
// promised, and e does not.
//
//   next      s <- e. Rounding adds a share of the mean to e, which does not contract. Before this
//             share matters (c^T over the rounds < 1e-4), s <- s - e removes it, with
//             |s - e| <= (1 + c^T) |s|.
class ContractionMonitor {
 public:
  // With a single node the monitor does nothing.
  ContractionMonitor(std::uint64_t seed, NodeId nodes, NodeId self);

  // Vectors are mixed by this plan from now on. stationary: pi of this node.
  void begin(const MixPlan& plan, double stationary);
  // At the start of an agreement round of `mixes` mixes: enters this node's values.
  void begin_round(Piggyback& piggyback, int mixes);
  // At the end of the round: all nodes hold the combined values.
  void end_round(const Piggyback& piggyback);

  // The contraction per mix over the last rounds, in the norm max u. -1 if it is not known yet, or
  // too small to tell from rounding.
  double measured() const;
  double promised() const { return contraction_; }
  struct Breach {
    double measured = 0;     // per mix
    bool one_sided = false;  // the mean is not preserved
  };
  const std::optional<Breach>& breach() const { return breach_; }
  // Saves or restores the state between end_round() and begin_round(), without a breach.
  void carry(ScalarArchive& archive);

 private:
  enum class Next { fresh, power, project };
  double draw();

  const std::uint64_t seed_;
  const NodeId self_, nodes_;
  double weight_ = 1;  // sqrt(n pi_i)
  double contraction_ = 0, rounding_ = 0;
  int mixes_ = 1, mixes_before_ = 1;  // of the latest round, and of the previous one

  double start_ = 0;  // s of this node
  Next next_ = Next::fresh;
  std::uint32_t generation_ = 0;
  double window_ = 1;  // the promised contraction since the mean was last removed
  bool entered_ = false, learned_ = false;

  // About s of the latest finished round, in units of max u(s); size_ in units of the round before.
  double size_ = 1, bound_ = 1, noise_ = 0;
  static constexpr std::size_t kRecent = 8;
  struct Growth {
    double growth = 0;  // log of max u(e) / max u(s)
    int mixes = 1;
  };
  std::array<Growth, kRecent> recent_{};
  std::size_t rounds_ = 0;
  std::optional<Breach> breach_;
};

}  // namespace starling::monitoring
