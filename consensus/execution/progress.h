#pragma once

#include "consensus/algorithms/registry.h"
#include "consensus/execution/run_status.h"
#include "consensus/monitoring/spectrum_estimate.h"

namespace starling::execution {

// What a node knows about the whole run, from the piggyback values. Means are one agreement round
// old.
struct Progress {
  std::uint64_t step = 0;
  // Tracks sum_i pi_i f_i, each at the point of its node's latest gradient. NaN: not known yet.
  double objective = std::numeric_limits<double>::quiet_NaN();
  // Tracks the root mean square of |x_i - mix(x)_i| at the latest check; -1: not measured.
  double consensus_error = -1;
  // Tracks the mean of |v_i - mix(v)_i|^2, v_i what node i mixes first in a step; -1: not known.
  double drift = -1;
  double gradient_bound = -1;  // certified bound on |grad f| at the mean, likewise
  double relative_error = -1;  // exact at each step; -1: no such target
  // Per mix. Measured over the last agreement rounds (-1: not yet); promised by the current plan.
  double contraction_measured = -1, contraction_promised = -1;
  std::shared_ptr<const Findings> findings = {};  // of a linear model that converged on exact sums
  bool is_confirmed = false;                      // as the optimum, at the end
  struct Check {                                  // what it has taken to confirm it
    std::uint64_t sums = 0;
    double value_before = std::numeric_limits<double>::quiet_NaN();
  } check = {};
  struct Choice {  // while the nodes compare penalties
    std::uint64_t sums = 0, penalties = 0;
  } choice = {};
  std::shared_ptr<const PenaltyPath> path = {};  // null: the run has not chosen a penalty
  std::shared_ptr<const TestFigures> test = {};  // null: it has not measured test rows
};

// A mix that did not contract as promised, its cause, and what the nodes did about it.
struct Mismatch {
  std::uint64_t step = 0;
  std::string what;
};

// About the mixes of a finished run.
struct MixingReport {
  int steps = 0;                                                // K
  double step_size = 0;                                         // without the schedule
  double contraction_measured = -1, contraction_promised = -1;  // as in Progress
  Spectrum interval;                                            // for which the plan was made
  std::vector<Mismatch> mismatches;
  std::optional<SpectrumEstimate> estimate;  // with spectrum = "gossip"
  std::string aggregator = "none";
  std::uint32_t max_byzantine_neighbors = 0;
  std::vector<NeighborTally> neighbors;  // with an aggregator
  std::string route = {};                // of exact sums; empty: the run has none
  std::uint64_t sums = 0;
  bool masked = false;
  std::uint64_t remedies = 0;  // of gossip_lbfgs against divergence, in the last view
};

}  // namespace starling::execution
