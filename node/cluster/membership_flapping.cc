// Which losses count against a node (flapping.h). One link cannot tell whose fault its failure is.
// So only a part that can go on without the node counts the loss, and keeps the node out.
//
// A pause works only if all members keep it, so their counts must be equal. A member cannot take
// the count from another one, which may lie. Each reads it from the counters of the edges instead.

#include <algorithm>
#include <utility>

#include "node/cluster/membership.h"

namespace starling::cluster {

// Whether this edge was up or unknown when the last view began, and has gone down since.
bool Membership::has_failed_since_start(const Edge& edge) const {
  const EdgeState state = state_.last_known(edge);
  const auto then = started_counters_.find(edge);
  return !state.up() && state.counter > (then == started_counters_.end() ? 1 : then->second);
}

bool Membership::has_fallen_silent(const Edge& edge) const {
  return state_.last_known(edge).cause == Cause::silent && has_failed_since_start(edge);
}

// Whether this node has reached another member, and was lost again, since the last call. Such a
// visit may be too short for any view, but it has stopped all members.
bool Membership::take_visit(NodeId absent, const View& view) {
  bool found = false;
  for (const NodeId j : state_.required().neighbors(absent)) {
    const Edge edge{std::min(absent, j), std::max(absent, j)};
    if (j == options_.self || !view.holds(j) || !view_.holds(j) || !has_failed_since_start(edge))
      continue;
    const auto then = started_counters_.find(edge);
    const std::uint32_t first_down = then == started_counters_.end() ? 1 : then->second | 1u;
    const std::uint32_t counter = state_.last_known(edge).counter;
    found |= counter > std::max(std::exchange(visited_counters_[edge], counter), first_down);
  }
  return found;
}

void Membership::count_losses(const View& view) {
  Flapping& flapping = network_.flapping();
  const Instant now = transport_.now();
  const bool needs_more =
      !large_enough(view) || !reported_lost_rows_.empty() || awaits_restart(view, step_);
  for (const NodeId i : state_.listed()) {
    if (view.holds(i)) {
      if (state_.prepared(i) && state_.prepared(i)->view == view.id) flapping.note_present(i, now);
      continue;
    }
    if (take_visit(i, view)) flapping.note_present(i, now);
    if (!flapping.is_present(i)) continue;
    bool has_failed = false, has_left = false;
    for (const NodeId j : state_.required().neighbors(i))
      if (const Edge edge{std::min(i, j), std::max(i, j)};
          view.holds(j) && has_failed_since_start(edge))
        (state_.last_known(edge).cause == Cause::left ? has_left : has_failed) = true;
    if (has_left || !has_failed)
      flapping.excuse(i);
    else if (!needs_more)
      network_.count_loss(i);
  }
  // The node that is missing now may be back in a moment, and is then better than one that flaps.
  if (!needs_more)
    sufficed_at_ = now;
  else if (now - std::max(sufficed_at_, waits_since_) >
           std::chrono::duration<double>(options_.grace_s))
    flapping.admit_all();
}

// A frozen node would stay a member through those that wait for it, and change the view twice at
// each freeze. Only the end of the edge that is silent here, too, loses their patience.
void Membership::share_impatience(const View& view) {
  if (started_id_ == 0) return;
  for (const Edge& edge : state_.edges())
    if (has_fallen_silent(edge) && view.holds(edge.u) && view.holds(edge.v))
      for (const NodeId end : {edge.u, edge.v})
        network_.flapping().end_patience_with(end, transport_.now());
}

// Called while records are missing. Nodes with steps of their own wait for no silent neighbor.
void Membership::measure_change_of_view() {
  if (started_id_ == 0 || has_own_steps()) return;
  follows_silence_ = follows_silence_ || std::ranges::any_of(state_.edges(), [&](const Edge& edge) {
                       return has_fallen_silent(edge);
                     });
  const Instant now = transport_.now();
  if (follows_silence_)
    network_.flapping().note_change_of_view(now - std::max(waits_since_, too_few_at_), now);
}

}  // namespace starling::cluster
