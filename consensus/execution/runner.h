#pragma once

#include <functional>
#include <limits>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "consensus/algorithms/registry.h"
#include "consensus/execution/run_status.h"
#include "consensus/monitoring/check_schedule.h"
#include "consensus/monitoring/contraction_monitor.h"
#include "consensus/monitoring/divergence_watch.h"
#include "consensus/monitoring/gradient_bound.h"
#include "consensus/monitoring/spectrum_estimate.h"
#include "consensus/program/run_parameters.h"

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
};

// The squared distances of all nodes from the optimum, for stop.relative_error. Over a network,
// each node collects them in its piggyback. Nodes of one process share this table instead of n
// copies.
struct SharedDistances {
  std::vector<double> squares;        // by node
  std::optional<std::uint64_t> step;  // at which a node has added them up
  double sum = 0;
};

// Takes one node's program from step to step, in the same way under every executor.
//
//   agreement round   The steps whose first mixes have at least `diameter` gossip steps together.
//                     What a node enters at the first step is known to all nodes at the end, so
//                     all make the same decision.
//   convergence       At the first step of a round, all nodes have voted that the gradient bound
//                     holds. Each node then returns to the x on which it voted. If gradients are
//                     late, the bound is only an estimate. Then the algorithms pause once more, and
//                     the next round begins with a bound for which all nodes wait.
//                     The estimate comes first, because that wait depends on the slowest node.
//   own steps         With parcels, each node counts its own steps. Agreement rounds are then mixes
//                     of their own, beside the algorithm (own_steps.cc).
//   exact sums        All nodes hold the same x, and the algorithm itself tells when it has
//                     converged. Each step is an agreement round (sum_steps.cc).
//   mismatch          At the end of a round, all nodes find that a mix does not contract as
//                     promised. They take a safe interval, derive plan and step size from it, and
//                     restart the algorithm from the current x. If the mean is not preserved, or
//                     with on_mismatch = "stop", the run fails and names the cause.
//   divergence        The run fails if a value is not finite, or if all nodes find that they fly
//                     apart or that their objective has grown (divergence_watch.h). But a number of
//                     gossip steps that a switch has kept may be too small for the new graph. If
//                     that explains it, the nodes raise the number, and restart from their x at the
//                     switch.
//
// Threads   one. advance() returns when the program waits for the executor, or has ended.
template <class Real>
class Runner {
 public:
  // optimum: required for stop.relative_error. before_step(k) is called at the start of step k;
  // the first one is first_step. algorithm: null for the one in the settings.
  Runner(const Settings& settings, const RunParameters& parameters, NodeId self,
         Context<Real>& context, std::vector<double> optimum,
         std::function<void(std::uint64_t)> before_step = {},
         const AlgorithmEntry* algorithm = nullptr, std::uint64_t first_step = 0,
         SharedDistances* distances = nullptr);

  // Returns the switch for which this node is ready, or null; called at the start of each agreement
  // round. It is called with `taken` after all nodes have made the latest switch that it returned.
  using NextSwitch = std::function<std::shared_ptr<const PlannedSwitch>(bool taken)>;
  void plan_switches(NextSwitch next) { next_switch_ = std::move(next); }
  // The latest switch; null: the run still uses its first parameters.
  const std::shared_ptr<const PlannedSwitch>& switched() const { return switched_; }

  // Calls keep(snapshot) at the first agreement round after each multiple of `every` steps, at the
  // same steps on every node. Stops after a switch or a mismatch.
  void keep_snapshots(std::uint64_t every, std::function<void(const Snapshot&)> keep) {
    snapshot_interval_ = every;
    keep_ = std::move(keep);
  }
  // Continues from a snapshot, bit for bit as if the run had never stopped.
  //
  // Requires  before the first advance(); all nodes resume at the same step.
  void resume(Snapshot snapshot);

  void advance();
  void halt() { is_halted_ = true; }  // for before_step: this step and all later ones never begin
  // Adds requests (Piggyback::kStop, ...). All nodes know them at the end of the next agreement
  // round.
  void request(std::uint32_t requests) { requests_ |= requests; }

  RunStatus status() const { return status_; }
  bool ended() const { return status_ != RunStatus::running && program_.done() && !evaluates_; }
  // Whether the algorithm has returned before the agreed stop. This is a bug in the algorithm; the
  // other nodes wait forever.
  bool returned_early() const {
    return status_ == RunStatus::running && program_.handle() && program_.done();
  }
  const Progress& progress() const { return progress_; }
  const std::vector<Mismatch>& mismatches() const { return mismatches_; }
  // Whether the latest mismatch has ended the run.
  bool mixing_failed() const { return mixing_failed_; }
  // Null without spectrum = "gossip", or until the estimate is finished.
  const SpectrumEstimate* estimate() const { return estimate_ ? &*estimate_ : nullptr; }
  MixingReport mixing() const;
  const AlgorithmChoice& algorithm() const { return choice_; }
  Piggyback& piggyback() { return piggyback_; }

 private:
  struct Parked {  // awaits the program in next_step(), with all its mixes finished
    Runner& runner;
    bool await_ready() const { return runner.context_.parked(); }
    void await_suspend(std::coroutine_handle<> main_loop) { runner.waiting_ = main_loop; }
    void await_resume() {}
  };

  Program run_main_loop();
  Program run_own_steps();
  Program run_on_sums();
  void enter_requests();
  void read_fit();
  void end_on_request();
  Task<MonitorReport> measure_gradient();
  Task<bool> begin_mixing();
  Task<bool> evaluate_result();
  Task<bool> handle_mismatch();
  bool strengthen_mixes();
  void reset_tracked_means();
  void continue_with_new_plan(const std::string& cause, const std::string& how);
  void start_program();
  void restart_program();
  bool mixes_keep_the_mean() const;
  void tune(const Spectrum& interval);
  int reach() const;
  void restore();
  void keep_snapshot();
  void carry(ScalarArchive& archive);
  bool relative() const { return settings_.stop.relative_error > 0; }
  // relative() needs common steps. Only lockstep has both.
  bool own_steps() const { return settings_.synchrony.parcels() && !relative(); }
  void begin_agreement_round();
  void make_switch();
  // Their topology and mixing are those in force.
  const Settings& latest_settings() const { return switched_ ? switched_->settings : settings_; }
  bool decide();
  void end(RunStatus status);
  void fail(const std::string& why);
  double promised() const { return promises_nothing_ ? -1 : context_.plan().contraction; }
  bool diverged() const;
  bool flies_apart();
  void watch_objective();
  bool has_finite_result() const;
  double squared_distance() const;
  double relative_error();

  const Settings& settings_;
  const RunParameters* parameters_;
  const NodeId self_;
  Context<Real>& context_;
  const std::vector<double> optimum_;
  SharedDistances* const distances_;  // null: they travel in the piggyback
  const std::function<void(std::uint64_t)> before_step_;
  bool is_halted_ = false;
  const AlgorithmEntry* algorithm_;
  AlgorithmChoice choice_;
  Spectrum interval_;                                 // for which the current plan was made
  std::string step_doubt_ = parameters_->step_doubt;  // of that plan
  std::optional<SpectrumEstimate> estimate_;
  ContractionMonitor monitor_;
  // For a robust rule, an attack or parcels. They promise no contraction.
  const bool promises_nothing_;
  bool monitors_;  // false then, and if W does not preserve the mean (push-sum)
  std::uint32_t entered_streams_ = 0;
  std::vector<Mismatch> mismatches_;
  bool mixing_failed_ = false;

  Piggyback piggyback_;
  MonitorReport report_;  // of the latest check
  CheckSchedule checks_;
  DivergenceWatch watch_;
  ObjectiveWatch growth_;
  bool is_apart_ = false;   // by watch_
  bool has_grown_ = false;  // the objective, on all nodes
  bool evaluates_ = false;  // the result of a function, after the last step
  bool checked_ = false;    // in this agreement round
  bool exact_ = true;       // the latest check waited for all gradients
  bool certify_ = false;    // an estimate calls for such a check
  double near_;             // the estimate that does so
  int late_rounds_ = 0;     // latest agreement rounds in which gradients were late
  Progress progress_;
  RunStatus status_ = RunStatus::running;
  std::uint32_t requests_ = 0;
  std::uint64_t first_step_, step_;
  std::uint64_t agreement_round_end_;  // the step at which the nodes decide
  int agreement_round_steps_ = 1;
  double entered_value_ = 0, entered_disagreement_ = 0, entered_drift_ = 0;
  bool entered_any_value_ = false;
  double start_distance_ = -1;  // sum over nodes of pi_i |x_i - x*|^2 at the start
  std::optional<Vector<Real>> voted_x_;
  std::optional<Vector<Real>> x_at_switch_;  // or at the start of a later view
  NextSwitch next_switch_;
  std::shared_ptr<const PlannedSwitch> entered_switch_, switched_;
  std::function<void(const Snapshot&)> keep_;
  std::uint64_t snapshot_interval_ = 1, snapshot_step_;  // the step of the latest snapshot
  std::optional<Snapshot> resumed_;
  Program program_, main_loop_;
  std::coroutine_handle<> waiting_;
};

}  // namespace starling::execution
