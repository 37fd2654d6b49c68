#pragma once

#include "consensus/execution/progress.h"
#include "consensus/monitoring/check_schedule.h"
#include "consensus/monitoring/gradient_bound.h"

namespace starling::execution {

// The squared distances of all nodes from the optimum, for stop.relative_error. Over a network,
// each node collects them in its piggyback. Nodes of one process share this table instead of n
// copies.
struct SharedDistances {
  std::vector<double> squares;        // by node
  std::optional<std::uint64_t> step;  // at which a node has added them up
  double sum = 0;
};

// How the nodes agree on their progress and on their target, without a server.
//
// A round is the steps whose first mixes have at least `diameter` gossip steps together. What a
// node enters into the piggyback at the first step is known to all nodes at the end, so all make
// the same decision.
//
// The run has converged if all nodes have voted that the gradient bound holds. Each then returns
// to the x on which it voted. With late gradients the bound is only an estimate, and the next round
// begins with an exact one. The estimate comes first, since the other waits for the slowest node.
template <class Real>
class AgreementRound {
 public:
  // optimum: for stop.relative_error. distances: null if they travel in the piggyback.
  AgreementRound(const Settings& settings, Context<Real>& context, std::vector<double> optimum,
                 SharedDistances* distances);

  Piggyback piggyback;
  Progress progress;
  std::uint32_t requests = 0;  // of this node: Piggyback::kStop, ...

  // --- before a round
  bool check_is_due(std::uint64_t step) { return checks_.begin_round(step, certify_); }
  bool needs_exact_check() const { return certify_; }
  void take_check(const MonitorReport& report, bool is_exact);

  // Enters this node's values. steps: after which it ends; 0 if x moves on meanwhile.
  void begin(int steps);
  void enter_requests();
  // Reads the values of all nodes, and returns whether they have converged.
  bool conclude(bool has_own_steps);
  // For stop.relative_error: |X - 1 x*^T|_F / |X_0 - 1 x*^T|_F, with the rows weighted by pi.
  // Returns whether it is reached. is_common: all nodes have this x; else the distances are here.
  bool measure_error(bool is_common);

  void forget(bool also_checks);  // the tracked means, at a restart
  void carry(ScalarArchive& archive, bool uses_sums);

 private:
  double squared_distance() const;

  const Settings& settings_;
  Context<Real>& context_;
  const std::vector<double> optimum_;
  SharedDistances* const distances_;
  double start_distance_ = -1;  // sum over nodes of pi_i |x_i - x*|^2 at the start
  CheckSchedule checks_;
  MonitorReport report_;  // of the latest check
  bool checked_ = false;  // for the next round; an older bound does not hold for the current x
  bool exact_ = true;     // the latest check waited for all gradients
  bool certify_ = false;  // an estimate calls for such a check
  double near_ = settings_.stop.gradient_norm;  // the estimate that does so
  int lateness_ = 0;                            // rises in late rounds, and falls in timely ones
  int steps_ = 0;
  double entered_value_ = 0, entered_disagreement_ = 0, entered_drift_ = 0;
  bool entered_any_value_ = false;
  std::optional<Vector<Real>> voted_x_;
};

}  // namespace starling::execution
