#pragma once

#include "consensus/objectives/objective.h"
#include "node/cluster/fixed/fixed_cluster.h"
#include "node/participant/life/node_life.h"
#include "node/participant/life/waiting_limits.h"

namespace starling::participant {

template <class Real>
class ViewRun;

// A node that runs an algorithm.
//
// If the members change, the algorithm starts again from the current x of each node, with the
// graph, the weights and the step size of the new view.
//
// Errors    as NodeLife; every exception of the objective.
template <class Real>
class Participant final : NodeLife {
 public:
  // Gets the model and the result so far, once, also before a LostError.
  using Deliver = std::function<void(Context<Real>&, const ParticipantResult&)>;
  // own   the objective over the rows of this node; null with pooled_rows() of the options
  // step  follows the run, so that the caller knows it after an error
  Participant(const LiveCluster& parts, Objective* own, std::uint64_t& step, Deliver deliver);
  ~Participant() override;

  ParticipantResult run() { return live(membership_); }

 private:
  friend class ViewRun<Real>;
  bool run_view(Start start, const View* before) override;
  void leave_view() override;
  bool may_have_ended(const DoneBody& done) override;
  bool has_model_of_run() const override { return view_ != nullptr; }
  bool end_after(const std::exception& error) override;
  void conclude() override;
  Constants constants(const View& view) override { return constants_of(objective_in(view)); }

  void load_checkpoint(Start& start);
  void grow(Growth& growth);
  void deliver_result();
  void send_done(bool abandon);
  void report_stop();
  std::vector<double> samples_of_members();
  Objective& objective_in(const View& view);
  double elapsed() const;

  Objective* const own_;
  std::uint64_t& step_;
  const Deliver deliver_;
  FixedCluster cluster_{member_};
  Membership membership_{member_, cluster_};
  std::optional<Snapshot> snapshot_;  // from which the first view continues
  bool isolated_ = false;             // for a test
  CostShares gossip_steps_;           // these two are of earlier views
  std::uint64_t sums_ = 0;
  Instant last_step_{0}, notable_wait_ = kNotableWait;
  std::unique_ptr<ViewRun<Real>> view_;  // the latest one
};

}  // namespace starling::participant
