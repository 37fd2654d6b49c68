#pragma once

#include "consensus/execution/agreement_round.h"
#include "consensus/execution/divergence.h"
#include "consensus/execution/stride.h"

namespace starling::execution {

// Takes one node's program from step to step, in the same way under every executor.
//
// Between two steps, it ends an AgreementRound and begins the next one, if that is due. There the
// nodes stop, switch to another graph, keep a snapshot, or take a remedy against Divergence.
//
//   own steps    With parcels, each node counts its own steps. Agreement rounds are then mixes of
//                their own, beside the algorithm (own_steps.cc).
//   strides      With local_steps = "auto", the program takes several steps at once (stride.h).
//   exact sums   All nodes hold the same x, and the algorithm itself tells when it has converged.
//                Each step is an agreement round (sum_steps.cc).
//
// Before the first step, a run may choose its penalty. After the last one, a convex fit confirms
// its optimum, and the model is measured on the test rows (conclusion_steps.cc).
//
// Threads   one. advance() returns when the program waits for the executor, or has ended.
template <class Real>
class Runner {
 public:
  // optimum: required for stop.relative_error. before_step(k) is called at the start of step k;
  // the first one is first_step. algorithm: null for the one in the settings.
  Runner(const Settings& settings, NodeId self, Context<Real>& context, std::vector<double> optimum,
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
  // same steps on every node; 0: never. It does so at an interruption, too. Stops after a switch or
  // a mismatch.
  void keep_snapshots(std::uint64_t every, std::function<void(const Snapshot&)> keep) {
    snapshot_interval_ = every;
    keep_ = std::move(keep);
  }
  // Asks is_due() at the start of each agreement round. If all nodes say yes, they keep a snapshot
  // at its end. Where there can be none, they call keep_model() instead.
  //
  // Requires  common steps.
  void follow_clock(std::function<bool()> is_due, std::function<void()> keep_model) {
    is_due_ = std::move(is_due);
    keep_model_ = std::move(keep_model);
  }
  // Continues from a snapshot, bit for bit as if the run had never stopped.
  //
  // Requires  before the first advance(); all nodes resume at the same step.
  void resume(Snapshot snapshot);

  void advance();
  void halt() { is_halted_ = true; }  // for before_step: this step and all later ones never begin
  // Adds requests (Piggyback::kStop, ...). All nodes know them at the end of the next agreement
  // round.
  void request(std::uint32_t requests) { round_.requests |= requests; }

  RunStatus status() const { return status_; }
  bool ended() const { return status_ != RunStatus::running && program_.done() && has_concluded_; }
  bool is_checking() const { return checks_ && !has_concluded_; }
  // Whether the algorithm has returned before the agreed stop. This is a bug in the algorithm; the
  // other nodes wait forever.
  bool returned_early() const {
    return status_ == RunStatus::running && program_.handle() && program_.done();
  }
  const Progress& progress() const { return round_.progress; }
  const std::vector<Mismatch>& mismatches() const { return watch_.found().mismatches; }
  // Whether the latest mismatch has ended the run.
  bool mixing_failed() const { return watch_.mixing_failed(); }
  // Null without spectrum = "gossip", or until the estimate is finished.
  const SpectrumEstimate* estimate() const {
    return watch_.found().estimate ? &*watch_.found().estimate : nullptr;
  }
  MixingReport mixing() const;
  const AlgorithmChoice& algorithm() const { return choice_; }
  Piggyback& piggyback() { return round_.piggyback; }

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
  Task<bool> begin_mixing();
  Task<bool> conclude();
  Task<bool> check_optimum();
  Task<bool> choose_penalty();
  Task<bool> score_test_rows();
  void listen_in_sums(std::function<void()> before_each);
  void end_as_interrupted();
  bool end_by_algorithm();
  void read_fit();
  void start_program();
  void restart_program();
  void begin_round();
  bool end_round();
  Task<bool> weigh_stride();
  void enter_switch();
  void make_switch();
  void restore();
  void follow_checkpoint(const char* kind);
  void enter_clock();
  bool clocks_agree();
  void keep_snapshot();
  void carry(ScalarArchive& archive);
  void end_on_request();
  RunStatus status_without_budget() const;
  void end_with_budget();
  void end(RunStatus status, bool checks = false);
  bool relative() const { return settings_.stop.relative_error > 0; }
  // relative() needs common steps. Only lockstep has both.
  bool own_steps() const { return settings_.synchrony.parcels() && !relative(); }

  const Settings& settings_;
  Context<Real>& context_;
  const std::function<void(std::uint64_t)> before_step_;
  const AlgorithmEntry* algorithm_;
  AlgorithmChoice choice_ = context_.parameters().algorithm;
  AgreementRound<Real> round_;
  Divergence<Real> watch_;
  RunStatus status_ = RunStatus::running;
  bool is_halted_ = false;
  // What follows the last step: the check of the optimum, or else the value of a function.
  bool checks_ = false, evaluates_ = false, has_concluded_ = false;
  bool scores_ = false;
  Column kept_path_;  // for snapshots: the numbers of Progress::path
  std::uint64_t first_step_, step_ = first_step_;
  std::uint64_t round_end_ = step_;  // the step at which the nodes decide
  int round_mixes_ = 0, round_stride_ = 1;
  StrideWish stride_wish_;
  NextSwitch next_switch_;
  std::shared_ptr<const PlannedSwitch> entered_switch_, switched_;
  std::function<void(const Snapshot&)> keep_;
  std::function<bool()> is_due_;
  std::function<void()> keep_model_;
  bool was_due_ = false;                                         // at the start of this round
  std::uint64_t snapshot_interval_ = 0, snapshot_step_ = step_;  // the step of the latest snapshot
  std::optional<Snapshot> resumed_;
  Program program_, main_loop_;
  std::coroutine_handle<> waiting_;
};

}  // namespace starling::execution
