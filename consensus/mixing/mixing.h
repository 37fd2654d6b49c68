#pragma once

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <vector>

#include "consensus/mixing/mixer.h"
#include "topology/mixing_matrix.h"
#include "topology/schedule.h"

namespace starling::mixing {

// The graph and its weights: one matrix W, or a schedule of matrices.
struct Mixing {
  Mixing() = default;
  Mixing(MixingMatrix constant) : matrix(std::move(constant)) {}  // NOLINT: a static graph is one

  // W and pi. With a schedule: all its links and a uniform pi, without weights.
  MixingMatrix matrix;
  std::shared_ptr<const Schedule> schedule;  // W of each gossip round; null: W never changes
  // The factor of each f_i, n pi_i: the rounds of a schedule average nodes, not samples. Empty: 1.
  std::vector<double> objective_scale;
  double most_samples = HUGE_VAL;  // of any node, if known
  bool follows_loss = false;       // of a node or an edge, so this is not the graph of the settings
  bool follows_switch = false;     // in an earlier view, so the run has begun on another graph
};

// Row i of W in one gossip round: from which nodes i receives, with what weights, and to which
// nodes it sends.
//
//   (W x)_i = x_i + sum_j w_ij (x_j - x_i) + excess x_i,   j over the sources, ascending
//
// excess = w_ii + sum_j w_ij - 1 is zero unless only the columns of W sum to one (push-sum).
struct GossipRow {
  std::span<const NodeId> sources, targets;
  std::span<const double> weights;  // aligned with the sources
  double excess = 0;
};

// The rows of W in every gossip round of a run. Keeps the rounds of one period, or the latest round
// of a schedule without a period.
//
// Threads   one.
class Gossip {
 public:
  explicit Gossip(const Mixing& mixing) : mixing_(&mixing) {}

  void adopt(const Mixing& mixing) { mixing_ = &mixing; }
  bool changes() const { return mixing_->schedule != nullptr; }
  // Row i of W_t. Its spans are valid until a call with another round.
  GossipRow row(std::uint64_t t, NodeId i);
  // The same for gossip step k of a mix that begins in round t. plan: may be null.
  GossipRow row(std::uint64_t t, std::uint32_t k, const MixPlan* plan, NodeId i);

  // A defect for tests, on a static graph: node i weighs its neighbor j by `factor` times the
  // agreed weight.
  void misweigh(NodeId i, NodeId j, double factor);

 private:
  struct Round {
    std::uint64_t t = UINT64_MAX;
    DirectedMatrix matrix;
    std::vector<double> excess;
  };
  const Round& at(std::uint64_t t);

  const Mixing* mixing_;
  const Schedule* kept_of_ = nullptr;
  std::vector<Round> kept_;
  std::map<NodeId, std::vector<double>> defects_;  // rows that replace the agreed ones
};

// A schedule of period 1 is a static directed graph.
GraphNature nature_of(const Mixing& mixing);

// The rate of a schedule as a spectrum: the interval [-rate, rate].
Spectrum rate_of(const Schedule& schedule);

// K rounds of a schedule without acceleration; each mix begins where the previous one ended.
//
//   contraction   holds for every such mix. 0 if each mix contains a whole period of an exact
//                 sequence; 1 if nothing is known, as for a few random rounds.
//   low, high     what the step sizes depend on: the rate per round to the power of K, or the share
//                 of an exact sequence that one mix leaves out.
MixPlan schedule_mix(const Schedule& schedule, int steps);

// K for steps = "auto": the period of an exact sequence, else the least K with rate^K <= target.
// For one directed W, the measured rounds (topology/schedules/one_way.h).
long long schedule_steps(const Schedule& schedule, double target);

// How a vector is cut into pieces for the wire. Vectors up to twice the chunk size stay whole. All
// nodes cut alike, because only shared values count.
struct Chunks {
  std::size_t dimension = 0;
  std::size_t length = 0;  // of every chunk but the last

  static Chunks of(std::size_t dimension, std::uint64_t chunk_bytes, std::size_t value_bytes) {
    const std::size_t length = std::max<std::size_t>(chunk_bytes / value_bytes, 1);
    return {dimension, dimension <= 2 * length ? std::max<std::size_t>(dimension, 1) : length};
  }
  std::uint32_t count() const {
    return static_cast<std::uint32_t>(std::max<std::size_t>((dimension + length - 1) / length, 1));
  }
  std::size_t begin(std::uint32_t chunk) const { return chunk * length; }
  std::size_t size(std::uint32_t chunk) const {
    return std::min(length, dimension - std::min(dimension, begin(chunk)));
  }
};

}  // namespace starling::mixing
