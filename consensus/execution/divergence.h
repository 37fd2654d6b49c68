#pragma once

#include "consensus/execution/progress.h"
#include "consensus/monitoring/contraction_monitor.h"
#include "consensus/monitoring/divergence_watch.h"

namespace starling::execution {

// Watches a run for divergence, and mends its mixes where that helps. What it sees travels in the
// agreement round, so all nodes take a remedy at the same step.
//
//   mismatch   A mix does not contract as promised. The nodes take a safe interval, and derive plan
//              and step size from it. If the mean is not preserved, or with on_mismatch = "stop",
//              the run fails and names the cause.
//   growth     The run fails if a value is not finite, or if all nodes find that they fly apart or
//              that their objective has grown (divergence_watch.h). But a number of gossip steps
//              that a switch has kept may be too small for the new graph. If that explains it, the
//              nodes raise the number, and go back to their x at the switch.
template <class Real>
class Divergence {
 public:
  // algorithm: the runner's, which may change.
  Divergence(const Settings& settings, NodeId self, Context<Real>& context,
             const AlgorithmEntry* const& algorithm);

  void follow_switch(const Settings& in_force);  // after the context has adopted its parameters
  // On each graph: estimates its spectrum if so configured, and begins to watch.
  Task<bool> begin(bool is_resumed);
  int reach() const;  // the gossip steps until a value from any node has reached all nodes

  // --- in an agreement round
  bool is_broken() const;  // on this node, beyond any remedy
  void observe_objective(const Piggyback& before_entry);
  void enter(Piggyback& piggyback, int mixes);
  void read(const Piggyback& piggyback);
  bool has_mismatch() const { return monitor_.breach().has_value(); }

  // --- remedies. Each returns whether the run continues; the caller then restarts the algorithm.
  Task<bool> mend_mismatch(std::uint64_t step, double probe);
  bool go_back(std::uint64_t step);
  void forget_distances() { distances_ = {}; }

  // --- the end
  bool has_finite_result() const;
  bool has_grown() const { return has_grown_; }  // the objective, on all nodes
  std::string why_it_fails(bool at_end) const;
  std::string doubt() const;  // about a result that has not converged; empty: none
  // Its mismatches, estimate and contractions are always current.
  const MixingReport& found() const { return found_; }
  bool mixing_failed() const { return mixing_failed_; }
  void carry(ScalarArchive& archive) { monitor_.carry(archive); }
  // The watches travel as a state of their own. Without it, they begin anew.
  void save_watches(Snapshot& snapshot);
  void take_watches(Snapshot& snapshot);

 private:
  const RunParameters& parameters() const { return context_.parameters(); }
  bool monitors() const { return promises_ && algorithm_->needs != GraphNeed::column_stochastic; }
  bool flies_apart(const Piggyback& piggyback);
  void carry_watches(ScalarArchive archive);
  void tune(const Spectrum& interval);
  void watch_plan();
  void note_remedy(std::uint64_t step, const std::string& cause, const std::string& how);

  const Settings& settings_;
  const Settings* in_force_ = &settings_;  // with the topology and mixing of the latest switch
  Context<Real>& context_;
  const AlgorithmEntry* const& algorithm_;
  const bool promises_;  // a contraction; a robust rule, an attack and parcels do not
  MixingReport found_;
  std::string step_doubt_ = parameters().step_doubt;  // of the current plan
  ContractionMonitor monitor_;
  std::uint32_t entered_streams_ = 0;
  DivergenceWatch distances_;
  ObjectiveWatch growth_;
  bool is_apart_ = false, has_grown_ = false, mixing_failed_ = false;
  std::optional<Vector<Real>> x_at_switch_;  // or at the start of a later view
};

}  // namespace starling::execution
