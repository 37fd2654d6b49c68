// The cluster state of an open job: seats change hands, and edges come and go with their hosts.

#include <xxhash.h>

#include <algorithm>
#include <utility>

#include "node/cluster/cluster_state.h"

namespace starling::cluster {

std::uint64_t distance_of(NodeId self, NodeId other) {
  const NodeId both[] = {self, other};
  return XXH3_64bits(both, sizeof both);
}

ClusterState ClusterState::of_open_job(NodeId self, const Seats& seats) {
  ClusterState state(Graph::from_edges(kSeats, {}));
  state.self_ = self;
  state.listed_.clear();
  state.seats_.resize(kSeats);
  state.seat_version_.resize(kSeats);
  for (const auto& [id, seat] : seats) state.merge_seat(id, seat);
  return state;
}

bool ClusterState::merge_seat(NodeId i, const Seat& seat) {
  if (seat <= seats_[i]) return false;
  const Seat before = std::exchange(seats_[i], seat);
  if (before.ticket == seat.ticket && before.is_gone == seat.is_gone)
    return learn(seat_version_[i]);
  const auto digest_of = [i](const Seat& one) {
    return one.ticket == 0 ? 0 : XXH3_64bits_withSeed(&i, sizeof i, 2 * one.ticket + one.is_gone);
  };
  holders_ += digest_of(seat) - digest_of(before);
  std::erase(listed_, i);
  if (seat.is_taken()) listed_.insert(std::ranges::lower_bound(listed_, i), i);
  if (before.is_taken()) forget_holder(i);
  ++generation_;
  return learn(seat_version_[i]);
}

// The network keeps its link to that seat, so the edge of this node only begins again.
void ClusterState::forget_holder(NodeId i) {
  samples_[i] = 0;
  wishes_[i] = {};
  prepared_[i].reset();
  std::size_t kept = 0;
  for (std::size_t e = 0; e < edges_.size(); ++e) {
    const auto [u, v] = edges_[e];
    const bool touches = u == i || v == i;
    if (touches && u != self_ && v != self_) continue;
    edges_[kept] = edges_[e];
    edge_version_[kept] = edge_version_[e];
    edge_states_[kept++] = touches ? EdgeState{} : EdgeState(edge_states_[e]);
  }
  if (kept == edges_.size()) return;
  edges_.resize(kept);
  edge_version_.resize(kept);
  edge_states_.resize(kept);
  required_ = graph_ = Graph::from_edges(kSeats, edges_);
}

void ClusterState::add_links(std::vector<Edge> links) {
  std::erase_if(links, [this](const Edge& edge) { return graph_.adjacent(edge.u, edge.v); });
  if (links.empty()) return;
  std::ranges::sort(links);
  links.erase(std::unique(links.begin(), links.end()), links.end());
  add_edges(Graph::from_edges(kSeats, std::move(links)));
  required_ = graph_;
}

}  // namespace starling::cluster
