#pragma once

#include "consensus/execution/runner.h"
#include "consensus/objectives/objective.h"
#include "consensus/program/gradient_use.h"
#include "node/cluster/membership.h"
#include "node/cluster/switching.h"
#include "node/participant/step_times.h"
#include "node/participant/transfer_counts.h"
#include "node/participant/waiting_limits.h"

namespace starling::participant {

// The progress of a running node.
struct ParticipantReport {
  Progress progress;
  double elapsed_s = 0;
  CostShares bytes_sent, gossip_steps;
  std::uint64_t control_bytes_sent = 0;
  std::optional<NodeId> waiting_for;
  double waiting_s = 0;
  std::span<const Mismatch> mismatches = {};
  const SpectrumEstimate* estimate = nullptr;    // by gossip; null: none yet
  double gradient_age = 0;                       // mean in this view, in steps
  std::optional<TransferCounts> transfers = {};  // of pairwise gossip
  std::string advice = {};                       // ParticipantResult::advice
  std::string long_wait = {};                    // the latest one that the node has warned of
  std::string others_wait_in = {};  // another program, in the latest mix: "finish", "mean CHANNEL"
  std::string lone_training = {};   // the warning that this program trains on after others
  std::vector<std::string> notices = {};           // the latest further warnings for a program
  std::optional<std::uint64_t> job_progress = {};  // of programs: the steps of all of them
};

struct ParticipantResult {
  RunStatus status = RunStatus::failed;
  std::uint64_t steps = 0, control_bytes_sent = 0;
  CostShares gossip_steps, bytes_sent;
  double wall_seconds = 0;
  StepTimes step_times;  // between the starts of two steps
  struct Switched {
    std::uint64_t step = 0;
    std::string what;
    double contraction = 0;  // promised after the switch
    std::shared_ptr<const PlannedSwitch> made;
    Instant at{0};
  };
  std::vector<Switched> switches;
  struct StartedView {
    std::vector<NodeId> members;
    std::uint64_t step = 0;
  };
  std::vector<StartedView> views;
  Progress progress;
  GradientUse gradient_use;
  std::optional<double> epsilon;    // of differential privacy
  bool epsilon_is_complete = true;  // false: earlier gradients may be missing
  std::string events;  // of the last view (events.h), without those passed to store_events
  MixingReport mixing;
  AlgorithmChoice algorithm;       // of the last view; empty before the first
  std::string warning;             // about a result
  std::string reason;              // of a failure
  std::string advice;              // to a program that waits much
  bool has_last_mean = false;      // a program has ended with finish
  bool is_out_of_time = false;     // on the clock of any member
  bool ended_by_neighbor = false;  // stopped during a step, because a neighbor had ended
  bool lost = false;               // the model is only the last one before a LostError or Growth
};

// The reason of a node that learns about the end of the run before its first view.
std::string ended_before_joining(const NeighborDone& neighbor);

template <class Real>
using Deliver = std::function<void(Context<Real>&, const ParticipantResult&)>;

// One live node: joins the cluster, runs its algorithm in one view after the other, and leaves.
//
// If the members change, the algorithm starts again from the current x of each node, with the
// graph, the weights and the step size of the new view.
//
// Errors    ConfigError if configurations differ or two processes use one id; LostError; Growth;
//           every exception of the objective.
class Participant {
 public:
  // The pool must outlive the transport, because frames refer to its buffers.
  Participant(ParticipantOptions options, ClusterState& state, Network& network,
              NetworkDriver& driver, Transport& transport, Pool& pool);

  // Waits for the first view and returns its parameters. own: the objective over the rows of this
  // node; must outlive the run. Null with ParticipantOptions::own_rows.
  RunParameters join(Objective* own);

  // Runs the algorithm to its end. parameters: from join(). It calls `report` now and then, and
  // `deliver` once, with the model and the result so far, also before a LostError.
  template <class Real>
  ParticipantResult run(const RunParameters& parameters,
                        const std::function<void(const ParticipantReport&)>& report,
                        const Deliver<Real>& deliver);

  // Sends this exit code and reason to the neighbors, and waits a moment until they have it.
  void leave_failed(int code, const Reason& reason);

 private:
  template <class Real>
  class ViewRun;
  // Totals over all views.
  struct RunTotals {
    ParticipantResult result;
    CostShares gossip_steps;  // of earlier views
    std::uint64_t sums = 0;
    Instant last_step{0}, notable_wait = kNotableWait;
  };
  template <class Real>
  std::unique_ptr<ViewRun<Real>> next_view(ViewRun<Real>& last, RunTotals& totals);
  template <class Real>
  void send_done(ViewRun<Real>& view, ParticipantResult& result, bool abandon);
  void finish_gradient();
  void let_neighbors_begin();
  void report_stop();
  std::vector<double> samples_of_members();
  void load_checkpoint(Membership::Start& start);
  Membership::Start agree();
  Objective& objective_in(const View& view);
  double elapsed() const;

  ParticipantOptions options_;
  Settings settings_;  // after all switches so far
  ClusterState& state_;
  Network& network_;
  NetworkDriver& driver_;
  Transport& transport_;
  Pool& pool_;
  Membership membership_;
  Objective* own_ = nullptr;
  LocalState local_;
  Switching::Request last_request_;
  std::optional<Snapshot> snapshot_;  // from which the first view continues
  std::uint64_t step_ = 0;
  bool isolated_ = false;  // for a test
  Instant started_at_{0};
};

}  // namespace starling::participant
