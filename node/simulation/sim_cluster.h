#pragma once

#include <cmath>
#include <csignal>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "node/simulation/faults.h"
#include "node/simulation/relative_target.h"
#include "node/simulation/sim_node.h"

namespace starling::simulation {

struct GraphRequest {
  double at_s = 0;
  NodeId node = 0;
  std::string text;
};

// The result of a simulated run.
struct SimOutcome {
  std::vector<SimEnding> nodes;    // the last start of each node
  std::vector<SimEnding> earlier;  // all starts before it
  double virtual_s = 0;            // until the last node ended, or until the relative target
  std::uint64_t trace_hash = 0, events = 0;
  SimNetwork::Counts network;
  FrameCounter::Counts wire;
  std::vector<GraphRequest> requests;  // the from_step of each is its number, from 1
  std::string stuck;                   // if some nodes never ended: what each of them was doing
  std::vector<Fault> deaths;           // that FaultPlan::deaths_per_s has caused
  std::optional<NodeId> removed;       // by the address book of these endings (stage_of)
  std::vector<std::set<std::uint64_t>> kept_aside;  // by node: SimDisk::kept_aside()
  // The checkpoints on all disks when the last node was started after kill_all.
  struct Disks {
    std::optional<HeldSnapshot> common;  // the newest that all nodes have, unless it is old
    bool no_common = false;              // every node has some, but there is no common one
    bool diverged = false;  // this has happened in the run, so its models may differ from lockstep
  };
  std::optional<Disks> after_outage;
};

// Runs the production code of a whole cluster in one thread and in virtual time. The configuration,
// the plan and the seed determine everything.
//
// Requires  objectives[i] belongs to node i. For programs, all are null.
// Errors    of a node become its ending.
class SimCluster {
 public:
  // What the nodes of one address book run.
  struct Stage {
    Config config;
    const Experiment* experiment = nullptr;
    std::vector<Objective*> objectives;
  };
  struct Options {
    std::uint64_t seed = 1;
    double limit_s = 600;  // of virtual time; nodes that still run then are stuck
    // So are nodes that make no step and send no vector for so long, after the last fault.
    double standstill_s = INFINITY;
    bool keep_trace = false;
    std::vector<double> rounding;  // of each node (ParticipantOptions), or empty
    bool watch_target = false;     // stop.relative_error is tested by RelativeTarget
    std::function<void(NodeId, const ParticipantReport&)> on_report = [](NodeId, auto&) {};
    // A node starts a step at this time, or is killed. Null: nobody watches.
    std::function<void(NodeId, const StepStart&, double now_s)> on_step;
    std::function<void(NodeId)> on_kill;
    std::function<void(NodeId, std::uint32_t start, ParticipantOptions&)> customize = [](auto, auto,
                                                                                         auto&) {};
    const volatile std::sig_atomic_t* signal = nullptr;  // once set, run() returns an empty outcome
    std::optional<Stage> smaller;  // the cluster before the fault `join`; required with it
  };
  SimCluster(const Config& config, const Experiment& experiment, std::vector<Objective*> objectives,
             FaultPlan plan, Options options);
  ~SimCluster();

  SimOutcome run();
  const Trace& trace() const { return trace_; }

 private:
  struct Node;
  void start(NodeId node);
  const Stage& stage_for_start(NodeId node);
  void prepare_removal(NodeId node);
  void edit_books(const Fault& fault);
  void watch_step(NodeId node, const StepStart& start);
  void draw_death();
  double seconds() const;
  void apply(const Fault& fault);
  void start_after(double delay_s, NodeId node, bool outage = false);
  void kill(NodeId node, bool silent, std::optional<double> restart_after_s, bool outage = false);
  void kill_all(const Fault& fault);
  void fill_disk(const Fault& fault);
  void back_up(const Fault& fault);
  void restore_backup(NodeId node);
  void request_graph(NodeId node);
  SimOutcome::Disks disks_now() const;
  bool ended() const;
  bool stands_still(std::uint64_t events);
  std::string describe_stuck() const;

  Stage all_;
  std::optional<Stage> first_;  // before the fault `join` or `remove`; all_ is the stage after it
  std::optional<Experiment> without_removed_;
  std::set<NodeId> admitting_;  // members of the first stage that have the later address book
  struct Backup {
    bool has_later_book = false;
    Instant outdated_until{0};
  };
  std::map<NodeId, Backup> backups_;
  std::optional<RelativeTarget> target_;
  const FaultPlan plan_;
  const Options options_;
  Trace trace_;
  // Declared before the network, because frames on their way refer to the buffers of the nodes.
  std::vector<std::unique_ptr<SimNode>> earlier_, nodes_;
  std::vector<std::uint32_t> starts_;
  std::vector<std::shared_ptr<SimDisk>> disks_;
  std::vector<std::string> graph_requests_;  // by node: the content of its switch file
  std::vector<GraphRequest> requests_;
  std::optional<SimOutcome::Disks> after_outage_;
  EventQueue events_;
  FrameCounter frame_counter_;
  SimNetwork network_;
  const Instant began_;
  RandomStream death_draws_;
  std::vector<Fault> deaths_;
  int pending_starts_ = 0;
  struct {
    std::uint64_t moves = 0, events = 0;
    double at_s = 0;
  } last_move_;
};

}  // namespace starling::simulation
