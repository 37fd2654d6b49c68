#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "consensus/program/snapshot.h"

namespace starling::program {

// Scalars that travel with the first mix of a step, in chunk 0 of each gossip step.
//
// Three groups, by how nodes combine them:
//   merged   by AND, OR, min or max. After as many gossip steps as the diameter of the graph, all
//            nodes hold the same values.
//   mixed    by the weights w_ij, in double. Each value tracks the pi-mean of the nodes' inputs.
//   probe    mixed exactly as the vector that it travels with (contraction_monitor.h).
struct Piggyback {
  // merged
  bool vote = false;           // AND: this node has reached its target
  std::uint32_t requests = 0;  // OR: kStop, ...
  std::uint32_t stopper = 0;   // max: 1 + the rank of a node that requests kStop; 0: none
  double bound = 0;            // max: certified bound on the gradient at the mean
  std::vector<double> table;   // max by entry: one value per node, -1 until it has arrived

  // max: the size of the probe when the agreement round began, and the probe that the previous
  // round ended with, as it is and negated.
  double probe_size = 0;
  double probe_high = 0, probe_low = 0;

  // min and max of the digests of the switch that each node is ready for (PlannedSwitch); 0: none.
  std::uint64_t switch_least = 0, switch_most = 0;

  // mixed
  double objective = 0;           // tracks f
  double disagreement = 0;        // tracks the mean square distance from the mean
  double drift = 0;               // the same just before a mix (drift_meter.h)
  double slow = 0, log_pace = 0;  // who needs long for a gradient (late_gradients.h)

  double probe = 0;         // y_k
  double probe_before = 0;  // y_{k-1}, not sent

  // Bits of `requests`.
  static constexpr std::uint32_t kStop = 1;
  static constexpr std::uint32_t kOutOfTime = 2;
  static constexpr std::uint32_t kDiverged = 4;    // a value is not finite
  static constexpr std::uint32_t kLeave = 8;       // this node leaves, and the others continue
  static constexpr std::uint32_t kStepsLeft = 16;  // with own steps: this node may make more
  static constexpr std::uint32_t kLate = 32;       // this node has used a late gradient
  static constexpr std::uint32_t kTogether = 64;   // this node does not see the run explode
  static constexpr std::uint32_t kModest = 128;    // its objective has not grown a thousandfold
  static constexpr std::uint32_t kNotDue = 256;    // its clock calls for no checkpoint yet
  // For execution/stride.h.
  static constexpr std::uint32_t kNoLongerStride = 512, kShorterStride = 1024, kNoLeap = 2048;
  static constexpr std::uint32_t kAllRequests = 4095;
  // After these, the nodes may start again, and must not repeat steps.
  static constexpr std::uint32_t kInterruptions = kStop | kOutOfTime | kLeave;

  // Saves or restores what one agreement round hands to the next.
  void carry(ScalarArchive& archive) { archive(objective, disagreement, drift, probe); }
};

// Combines own with the neighbors' values. weights: w_ij, aligned with the neighbors. scale and
// omega: those of this gossip step in the MixPlan; with scale 0 the probe does not change.
void merge(Piggyback& own, std::span<const Piggyback* const> neighbors,
           std::span<const double> weights, double scale = 0, double omega = 0);

// Little-endian bytes. decode() returns false if length or values are invalid.
std::vector<std::byte> encode(const Piggyback& piggyback);
bool decode(std::span<const std::byte> bytes, std::size_t table_size, Piggyback& piggyback);

}  // namespace starling::program
