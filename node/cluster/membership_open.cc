// Views in an open job. Hundreds of hosts may never be calm long enough to agree on one, and each
// attempt sends the records of all hosts to all. Pairwise gossip needs no view. So the members
// agree only while one of them waits for a collective, and else just follow their edges.

#include <algorithm>
#include <utility>

#include "consensus/execution/derive_parameters.h"
#include "node/cli/error.h"
#include "node/cluster/membership.h"
#include "node/cluster/open/join_handshake.h"

namespace starling::cluster {

namespace {
constexpr Instant kBetweenMembers = std::chrono::milliseconds(100);
}  // namespace

// Returns whether this node has no use for a view now.
bool Membership::follows_edges(std::unique_lock<std::mutex>& lock, const Settings& settings,
                               const ConstantsIn& own, const LocalState& local, const View& view) {
  for (const auto& [node, done] : network_.endings()) throw NeighborDone{node, done};
  const Instant now = transport_.now();
  // A guest gets the model only in a view or a transfer, so guests cannot begin among themselves.
  const auto has_model = [this](NodeId i) { return state_.slot(i).has_model; };
  if (!local.has_model || std::ranges::none_of(view.members, has_model)) {
    if (options_.join->entry().founds) return false;
    check_requests_to_stop(local, view);
    if (std::chrono::duration<double>(now - waits_since_).count() > options_.start_limit_s)
      throw LostError("start_limit = " + in_words(options_.start_limit_s) +
                      " has passed: this host has a seat, but no member has given it its state");
    return true;
  }
  const std::uint64_t generation = state_.generation();
  tell_of_members(lock, settings, own, view);
  const auto has_prepared = [&](NodeId i) {
    return state_.prepared(i) && state_.prepared(i)->view == view.id;
  };
  const bool is_wanted = options_.wants_view() || options_.signal() != 0 ||
                         std::ranges::any_of(view.members, has_prepared);
  if (!is_wanted) waits_since_ = now;
  prepared_ids_.clear();  // no id returns
  return !is_wanted || generation != state_.generation();
}

// Each host prepares its rows as if it were alone, with the scaling of the one that began the job.
bool Membership::agree_on_rows_alone(std::unique_lock<std::mutex>& lock) {
  if (data_agreed_) return true;
  const Statement& of_run = state_.statement(num_nodes_);
  if (!of_run.complete() && !options_.join->entry().founds) return false;
  const std::string agreement = of_run.complete() ? of_run.text() : "", unused;
  const Unlocked unlocked(driver_, lock);
  return data_agreed_ = options_.own_rows->update({&options_.self, 1}, {&unused, 1}, agreement);
}

// The step size of an algorithm follows from the latest record of each host, whatever its view.
void Membership::tell_of_members(std::unique_lock<std::mutex>& lock, const Settings& settings,
                                 const ConstantsIn& own, View view) {
  if (!options_.on_late_view || view.id == told_id_ ||
      transport_.now() - told_at_ < kBetweenMembers)
    return;
  const std::vector<double> samples = samples_of(view);
  if (samples.empty() || !agree_on_data(lock, view)) return;
  told_at_ = transport_.now();
  told_id_ = std::exchange(view.id, 0);
  if (options_.own_rows) options_.own_rows->begin();
  if (options_.own_rows && options_.checkpoints)
    options_.checkpoints->set_agreement(options_.own_rows->agreement());
  Mixing mixing = mixing_in(settings, view, false, MixingNeed::graph, samples);
  std::vector<NodeRecord> known(1);
  if (settings.synchrony.pairwise()) {
    known[0].constants = scaled(own(view), mixing, view.rank(options_.self));
    known[0].constants.size = {};
    if (!state_.prepared(options_.self) &&
        state_.merge_prepared(options_.self, {0, state_.age(), step_, true, known[0]}))
      network_.broadcast_state();
    for (const NodeId i : view.members)
      if (const auto& prepared = state_.prepared(i)) known.push_back(prepared->record);
  }
  options_.on_late_view(lock, view, execution::agree(settings, std::move(mixing), known));
}

}  // namespace starling::cluster
