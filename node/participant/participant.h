#pragma once

#include "consensus/objectives/objective.h"
#include "node/cluster/fixed/fixed_cluster.h"
#include "node/cluster/membership/membership.h"
#include "node/participant/participant_result.h"
#include "node/participant/waiting_limits.h"

namespace starling::participant {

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
