#pragma once

#include "consensus/execution/runner.h"
#include "consensus/objectives/objective.h"
#include "consensus/program/gradient_use.h"
#include "node/cluster/fixed/fixed_cluster.h"
#include "node/cluster/membership/membership.h"
#include "node/participant/last_mean_hosts.h"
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
  std::string others_wait_in = {};  // another program, in the latest mix: "finish", "mean CHANNEL"
  std::string lone_training = {};   // the warning that this program trains on after others
  std::vector<std::string> notices = {};           // the latest further warnings for a program
  std::optional<std::uint64_t> job_progress = {};  // of programs: the steps of all of them
  std::optional<LastMeanHosts> last_mean = {};     // after `finish`
  std::uint64_t token = 0;                         // its fingerprint, in an open job
};

struct ParticipantResult {
  RunStatus status = RunStatus::failed;
  std::uint64_t steps = 0, control_bytes_sent = 0;
  CostShares gossip_steps, bytes_sent;
  double wall_seconds = 0;
  StepTimes step_times;  // between the starts of two steps
  std::vector<MadeSwitch> switches;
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
  bool has_own_end = false;        // no request has ended a program, or pairwise gossip
  bool is_out_of_time = false;     // on the clock of any member
  bool ended_by_neighbor = false;  // stopped during a step, because a neighbor had ended
  bool lost = false;               // the model is only the last one before a LostError or Growth
  std::optional<LastMeanHosts> last_mean;
  std::optional<Exit> next;  // a Growth or a Move: the node goes on in another cluster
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
// Errors    ConfigError if configurations differ or two processes use one id; LostError; every
//           exception of the objective.
class Participant final : Workload {
 public:
  // The pool must outlive the transport, because frames refer to its buffers.
  Participant(ParticipantOptions options, ClusterState& state, Network& network,
              NetworkDriver& driver, Transport& transport, Pool& pool);

  // Waits for the first view and returns its parameters. own: the objective over the rows of this
  // node; must outlive the run. Null with ParticipantOptions::own_rows. Nothing: the node has
  // followed a later address book instead.
  std::optional<RunParameters> join(Objective* own);
  ParticipantResult result_without_view() const;

  // Runs the algorithm to its end. parameters: from join(). It calls `report` now and then, and
  // `deliver` once, with the model and the result so far, also before a LostError.
  template <class Real>
  ParticipantResult run(const RunParameters& parameters,
                        const std::function<void(const ParticipantReport&)>& report,
                        const Deliver<Real>& deliver);

  std::uint64_t step() const { return step_; }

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
  bool next_view(std::unique_ptr<ViewRun<Real>>& view, RunTotals& totals);
  template <class Real>
  void grow(ViewRun<Real>& view, ParticipantResult& result, const Deliver<Real>& deliver);
  template <class Real>
  void send_done(ViewRun<Real>& view, ParticipantResult& result, bool abandon);
  void finish_gradient();
  void report_stop();
  std::vector<double> samples_of_members();
  void load_checkpoint(Start& start);
  std::optional<Start> agree(const MayHaveEnded& may_have_ended);
  Constants constants(const View& view) override { return constants_of(objective_in(view)); }
  Objective& objective_in(const View& view);
  double elapsed() const;

  ParticipantOptions options_;
  ClusterState& state_;
  Network& network_;
  NetworkDriver& driver_;
  Transport& transport_;
  Pool& pool_;
  Member member_{options_, *this, state_, network_, driver_};
  FixedCluster cluster_{member_};
  Membership membership_{member_, cluster_};
  Objective* own_ = nullptr;
  std::optional<Snapshot> snapshot_;  // from which the first view continues
  std::uint64_t step_ = 0;
  bool isolated_ = false;  // for a test
  Instant started_at_{0};
};

}  // namespace starling::participant
