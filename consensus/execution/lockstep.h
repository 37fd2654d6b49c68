#pragma once

#include <functional>
#include <memory>
#include <span>
#include <stdexcept>
#include <string>
#include <vector>

#include "consensus/execution/runner.h"
#include "consensus/mixing/mixing.h"
#include "consensus/objectives/objective.h"
#include "consensus/program/gradient_use.h"
#include "consensus/program/operation.h"

namespace starling::execution {

// Lockstep cannot continue. The message names the nodes that have begun no mix.
class StalledError : public std::runtime_error {
  using std::runtime_error::runtime_error;
};

// What a node has done so far, with the frames that it would send over a network.
struct NodeCosts {
  GradientUse gradients;
  CostShares frames, frame_bytes;  // bytes without the headers of the frames
};

template <class Real>
class LockstepExecutor;
template <class Real>
class RobustLockstep;
template <class Real>
class ParcelReplay;
template <class Real>
class PackedMix;

// Runs all nodes in one thread and makes every mix for all of them at once. This is the reference
// for the other executors. It allocates nothing after the first steps.
//
// Requires  objectives[i] is node i's, all of one dimension. Settings, objectives and algorithm
//           outlive the executor.
template <class Real>
class Lockstep {
 public:
  // algorithm: null for the one in the settings; a test or an experiment may pass its own.
  Lockstep(const Settings& settings, RunParameters parameters,
           std::span<Objective* const> objectives, const AlgorithmEntry* algorithm = nullptr,
           std::uint64_t first_step = 0);
  ~Lockstep();

  // Runs until all programs have ended. The run has failed if any node has.
  //
  // Errors    StalledError; whatever a program throws.
  RunStatus run();
  // Calls observe(step) at the start of each step of node 0.
  void on_step(std::function<void(std::uint64_t)> observe) {
    on_every_step([observe = std::move(observe)](NodeId i, std::uint64_t step) {
      if (i == 0) observe(step);
    });
  }
  // Calls observe(i, step) at the start of each step of node i, in the order of the nodes. The
  // models of later nodes are not complete yet.
  void on_every_step(std::function<void(NodeId, std::uint64_t)> observe) {
    observe_ = std::move(observe);
  }

  // A defect for tests: node i weighs its neighbor j by `factor` times the agreed weight.
  void misweigh(NodeId i, NodeId j, double factor) { gossip_.misweigh(i, j, factor); }

  // Repeats the late gradients and the parcels of a recorded run. events: of each node (events.h).
  // run() may then throw ReplayError.
  void replay(const std::vector<std::string>& events);
  const ParcelReplay<Real>* parcels() const {
    return parcels_.get();
  }  // null without such a replay
  // model() returns x as it was at the start of this step, although the run continues.
  void keep_models_of(std::uint64_t step) { kept_step_ = step; }

  // Changes graph or weights at the ends of agreement rounds, in this order.
  void plan_switches(const std::vector<std::shared_ptr<const PlannedSwitch>>& switches);

  const RunParameters& parameters() const { return parameters_; }  // at the start
  Runner<Real>& runner(NodeId i);
  Context<Real>& context(NodeId i);
  const Vector<Real>& model(NodeId i);
  NodeCosts costs(NodeId i) const;

 private:
  struct Node;
  void mix(std::uint32_t stream);
  void gossip_step(std::uint32_t k);
  void step_on_words(std::uint32_t k);
  void merge_piggybacks(std::uint32_t k);
  template <class Targets>
  void count_frames(Targets targets_of);
  [[noreturn]] void throw_stalled() const;

  const Settings& settings_;
  const RunParameters parameters_;
  Gossip gossip_;
  Pool pool_;
  SharedDistances distances_;
  std::function<void(NodeId, std::uint64_t)> observe_;
  std::vector<std::unique_ptr<Node>> nodes_;
  std::uint32_t next_stream_ = 0;
  std::unique_ptr<RobustLockstep<Real>> robust_;  // null: plain gossip
  std::unique_ptr<ParcelReplay<Real>> parcels_;
  std::unique_ptr<PackedMix<Real>> packed_;
  std::optional<std::uint64_t> kept_step_;
  std::vector<MixOperation<Real>*> mixes_;
  std::vector<const Real*> values_;  // of one node's sources, with their weights
  std::vector<Real> weights_;
  std::vector<const Piggyback*> piggybacks_;
  std::vector<Piggyback> piggybacks_before_;
  std::size_t piggyback_bytes_ = 0;  // the same in all mixes; 0: not known yet
};

}  // namespace starling::execution
