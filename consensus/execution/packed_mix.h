#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "consensus/mixing/mixing.h"
#include "consensus/program/operation.h"
#include "topology/graph.h"

namespace starling::execution {

// The values of one SIMD register, at a width that every processor has.
inline constexpr std::size_t kRegisterBytes = 16;
template <class Real>
struct Register;
template <>
struct Register<float> {
  using Lanes = float __attribute__((vector_size(kRegisterBytes)));
};
template <>
struct Register<double> {
  using Lanes = double __attribute__((vector_size(kRegisterBytes)));
};

// All gossip steps of one mix of short vectors, for all nodes of a lockstep run.
//
// Keeps     the bits of mix_row() and of merge(), and allocates only for a larger mix than before.
template <class Real>
class PackedMix {
 public:
  using Mixes = std::span<MixOperation<Real>* const>;  // by node

  // Whether run() can make this mix, and saves time.
  static bool suits(Mixes mixes);

  // Sets y_K and the piggyback of each mix. Returns the frames per chunk that each node has sent.
  std::span<const std::uint64_t> run(Gossip& gossip, Mixes mixes);

 private:
  using Lanes = typename Register<Real>::Lanes;
  using Pair = Register<double>::Lanes;
  struct Block {
    Lanes lanes;
  };
  // The numbers of a Piggyback that may differ between nodes.
  struct Scalars {
    Pair objective_drift, disagreement_slow, pace_probe;  // mixed
    Pair bound_size, high_low;                            // merged by max
  };

  void pack(Mixes mixes);
  void read_rows(Gossip& gossip, const MixOperation<Real>& mix, std::uint32_t k);
  void mix_vectors(double scale, double omega);
  void mix_scalars(double scale, double omega);
  void unpack(Mixes mixes);

  // W of the current gossip step, in compressed sparse rows.
  std::vector<std::size_t> row_;
  std::vector<NodeId> sources_;
  std::vector<double> weights_, excess_;
  std::vector<std::uint64_t> targets_, frames_;

  std::size_t blocks_ = 0;                        // of one vector
  std::vector<Block> now_, other_;                // y_k; y_{k-1}, which becomes y_{k+1}
  std::vector<Scalars> scalars_, other_scalars_;  // likewise
};

}  // namespace starling::execution
