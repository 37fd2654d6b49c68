// A program that ends announces that its node leaves. Such a node runs in no part of the cluster,
// so the others need a majority only among themselves.

#include <algorithm>

#include "node/cluster/membership.h"

namespace starling::cluster {

bool Membership::may_leave() const {
  if (is_open()) return true;
  return options_.settings.membership.min_nodes > 0 ? can_spare(options_.self) : !needs_all_nodes();
}

void Membership::announce_departure() {
  leaves_ = true;
  publish_wishes();
}

std::vector<NodeId> Membership::voters() const {
  std::vector<NodeId> staying = state_.listed();
  std::erase_if(staying, [this](NodeId i) { return has_left(i); });
  return staying;
}

bool Membership::has_majority(std::span<const NodeId> members) const {
  const std::size_t least = options_.settings.membership.min_nodes;
  return least > 0 ? members.size() >= std::min(least, state_.listed().size())
                   : is_majority(members, voters());
}

bool Membership::has_leavers() const {
  return std::ranges::any_of(view_.members, [this](NodeId i) { return has_left(i); });
}

// Lost nodes may have been the only path to others, which repair calls are about to reach. After a
// departure, this part could finish without them. After a death, they could lose their models. Each
// side calls one node per grace, and the first call may go to the dead one.
bool Membership::awaits_cut_off_nodes(const View& view) const {
  constexpr NodeId kGracesForRepair = 2;
  const std::chrono::duration<double> waited = transport_.now() - waits_since_;
  const auto& before = view_.members;
  if (!has_leavers() && !options_.absence_loses_model) return false;
  if (waited.count() > (kGracesForRepair + (has_leavers() ? num_nodes_ : 0)) * options_.grace_s)
    return false;
  return std::ranges::any_of(before, [&](NodeId i) {
    return !view.holds(i) && !has_left(i) &&
           std::ranges::none_of(view_.graph.neighbors(view_.rank(i)),
                                [&](NodeId rank) { return view.holds(before[rank]); });
  });
}

}  // namespace starling::cluster
