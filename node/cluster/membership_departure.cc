// A program that ends announces that its node leaves. Such a node runs in no part of the cluster,
// so the others need a majority only among themselves.

#include <algorithm>

#include "node/cluster/membership.h"

namespace starling::cluster {

bool Membership::may_leave() const {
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

// Nodes that leave may have been the only path to others, which repair calls are about to reach.
// Without them, this part could finish alone.
bool Membership::awaits_nodes_behind_leavers(const View& view) const {
  const std::chrono::duration<double> waited = transport_.now() - waits_since_;
  const auto& before = view_.members;
  if (waited.count() > (num_nodes_ + 2) * options_.grace_s ||
      std::ranges::none_of(before, [&](NodeId i) { return has_left(i); }))
    return false;
  return std::ranges::any_of(before, [&](NodeId i) {
    return !view.holds(i) && !has_left(i) &&
           std::ranges::none_of(view_.graph.neighbors(view_.rank(i)),
                                [&](NodeId rank) { return view.holds(before[rank]); });
  });
}

}  // namespace starling::cluster
