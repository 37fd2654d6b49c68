// The address book says who belongs to the cluster. A later book has more nodes, or removes some.
// Its nodes form a new cluster: they leave the old one, and meet again with their models.
//
// A process with the later book never runs in the old cluster again. So the new one may run as soon
// as a majority of the old one has arrived, whoever dies or restarts meanwhile. Nothing else is
// needed for safety (tests/model/growth.pml). The admissions only keep a running cluster together.

#include <algorithm>
#include <iterator>
#include <utility>

#include "node/cluster/membership.h"

namespace starling::cluster {

namespace {
constexpr Instant kExplainEvery = std::chrono::seconds(10);
// For members that follow a moment later. Without this wait, each would cause a view of its own.
constexpr Instant kLateFounders = std::chrono::seconds(5);
}  // namespace

// This also replaces the wishes of an earlier process of this node.
void Membership::publish_wishes(bool stop) {
  stops_ |= stop;
  const Wishes& known = state_.wishes(options_.self);
  const bool has_run = started_id_ != 0;
  // A node that returns counts again when the others have taken it into a view.
  Wishes own{known.revision, stops_, has_run && !stops_ ? options_.admits() : 0,
             leaves_ || (known.left && !has_run), options_.name};
  if (own == known) return;
  ++own.revision;
  state_.merge_wishes(options_.self, own);
  network_.broadcast_state();
}

// The members that this node can reach, and that the later book keeps.
std::vector<NodeId> Membership::staying_members() const {
  std::vector<NodeId> members = state_.view(options_.self).members;
  for (const NodeId removed : options_.removes()) std::erase(members, removed);
  return members;
}

// Other nodes that leave finish their round. These do not, so nobody may wait for its end.
bool Membership::has_lost_member_to_book() const {
  for (NodeId rank = 0; rank < view_.size(); ++rank) {
    const NodeId i = view_.members[rank];
    if (state_.wishes(i).admits == 0) continue;
    for (const NodeId neighbor : view_.graph.neighbors(rank))
      if (!state_.edge(state_.edge_index(i, view_.members[neighbor])).up()) return true;
  }
  return false;
}

bool Membership::may_follow_book(bool others_have_it) const {
  // A meeting folder has only books that a running majority has decided on.
  others_have_it |= is_paused_ || !options_.reads_book;
  if (started_id_ == 0) return others_have_it || !options_.grown;
  const std::vector<NodeId> staying = staying_members();
  const std::uint64_t admits = state_.wishes(options_.self).admits;
  const auto is_willing = [&](NodeId i) {
    return admits != 0 && state_.wishes(i).admits == admits;
  };
  if (has_majority(staying) || is_majority(staying, voters()))
    return std::ranges::all_of(staying, is_willing);
  // The others may have followed before the last admission has arrived here.
  std::vector<NodeId> willing;
  std::ranges::copy_if(voters(), std::back_inserter(willing), is_willing);
  return others_have_it || is_majority(willing, voters());
}

void Membership::follow_book(bool others_have_it) {
  publish_wishes();
  explain_late_growth();
  if (options_.admits() == 0 || stops_ || !may_follow_book(others_have_it)) return;
  Growth growth = started_id_ == 0 && options_.grown ? *options_.grown : Growth{};
  growth.founders = voters();
  if (started_id_ == 0) throw growth;
  if (options_.reads_book) network_.tell_of_removal(options_.removes());
  growth.members = view_.members;
  growth.followers = staying_members();
  growth.has_model = has_run_;
  growth.step = step_;
  growth.agreement = state_.statement(num_nodes_);
  throw growth;
}

// A node with an old disk has an old book. It could otherwise form a majority with nodes that the
// later book has removed. The new id of the view tells the other members not to wait for frames.
void Membership::pause_for_later_book() {
  const Reason* const reason = network_.later_book();
  if (std::exchange(is_paused_, reason != nullptr) || !reason) return;
  has_lost_edge_ = true;
  network_.renew_view();
  if (options_.admits() == 0) options_.warn("this node pauses: " + reason->text);
}

std::string Membership::obstacle_to_growth() const {
  if (started_id_ == 0) return "this node has not joined the run";
  const std::vector<NodeId> staying = staying_members();
  if (!has_majority(staying))
    return "it needs a majority of the present address book, and has only " + list(staying) +
           "; if the others are gone for good, start again with shared.membership.min_nodes";
  std::vector<NodeId> unwilling, differing;
  for (const NodeId i : staying)
    if (const std::uint64_t admits = state_.wishes(i).admits; admits != options_.admits())
      (admits == 0 ? unwilling : differing).push_back(i);
  if (!differing.empty()) return "the nodes or their keys differ on " + list(differing);
  return unwilling.empty() ? "" : "no admission yet from " + list(unwilling);
}

void Membership::explain_late_growth() {
  if (options_.admits() == 0) {
    explains_growth_at_.reset();
    reported_obstacle_.clear();
    return;
  }
  const Instant now = transport_.now();
  if (explains_growth_at_ && now < *explains_growth_at_) return;
  if (!std::exchange(explains_growth_at_, now + kExplainEvery)) return;
  const std::string obstacle = obstacle_to_growth();
  const bool shrinks = options_.removes().size() > num_nodes_ - state_.listed().size();
  if (!obstacle.empty() && std::exchange(reported_obstacle_, obstacle) != obstacle)
    options_.warn(std::string("the cluster does not ") + (shrinks ? "shrink" : "grow") +
                  " yet: " + obstacle);
}

bool Membership::lacks_founder(std::span<const NodeId> present) const {
  return options_.grown && std::ranges::any_of(options_.grown->founders, [&](NodeId i) {
           return std::ranges::binary_search(state_.listed(), i) &&
                  !std::ranges::binary_search(present, i);
         });
}

// Founders that have not arrived here may still be a majority of the earlier cluster.
bool Membership::awaits_founders() const {
  if (!options_.grown || started_id_ != 0) return false;
  const Growth& grown = *options_.grown;
  std::vector<NodeId> arrived = grown.founders;
  std::erase_if(arrived, [this](NodeId i) { return state_.samples(i) == 0; });
  if (needs_all_nodes() && lacks_founder(arrived)) return true;
  if (!is_majority(arrived, grown.founders) && options_.settings.membership.min_nodes == 0)
    return true;
  return transport_.now() - created_at_ < kLateFounders &&
         std::ranges::any_of(grown.followers, [this](NodeId i) { return state_.samples(i) == 0; });
}

}  // namespace starling::cluster
