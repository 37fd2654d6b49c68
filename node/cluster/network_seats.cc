// The edges of an open job. All that a frame says about a seat holds only for the host with the
// ticket that the frame names, so nothing of an earlier holder reaches the next one.

#include <algorithm>

#include "node/cluster/network.h"
#include "topology/text.h"

namespace starling::cluster {

Network::Edge& Network::edge_to_seat(NodeId peer) {
  if (!edge_to(peer)) {
    state_.add_links({{std::min(options_.self, peer), std::max(options_.self, peer)}});
    add_edge(peer).is_repair = true;
  }
  Edge& edge = *edge_to(peer);
  if (edge.ticket == 0) edge.ticket = state_.seat(peer).ticket;
  return edge;
}

void Network::tend_seats() {
  if (!seating_->is_due(last_poll_)) return;
  Seating::Moment moment{last_poll_, options_.grace, {}};
  for (const auto& edge : edges_) {
    if (edge->ticket != 0) moment.grace = std::max(moment.grace, grace_of(*edge));
    if (edge->session) moment.sessions.insert(edge->link.peer());
  }
  const std::uint64_t version = state_.version();
  const std::vector<NodeId> before = state_.listed();
  seating_->tend(moment);
  for (const NodeId i : before) {
    if (!state_.seat(i).is_taken()) forget_holder(i);
    if (seating_->dials(i)) edge_to_seat(i);
  }
  if (state_.version() != version) broadcast_state();
}

bool Network::merge_seat(NodeId id, const Seat& seat) {
  const Seat before = state_.seat(id);
  // A host that has lost its seat learns that from a refusal, or at a door.
  const bool is_foreign = id == options_.self && !seat.belongs_to(before.ticket);
  if (is_foreign || !state_.merge_seat(id, seat)) return false;
  if (!seat.belongs_to(before.ticket)) forget_holder(id);
  broadcast_state();
  return true;
}

// The link stays, because streams refer to it.
void Network::forget_holder(NodeId seat) {
  seating_->forget(seat);
  flapping_.excuse(seat);
  Edge* const edge = edge_to(seat);
  if (!edge || edge->ticket == 0) return;
  stop_dialing(*edge);
  drop_session(*edge, "the host is gone");
  edge->link.forget_process();
  static_cast<PeerState&>(*edge) = PeerState(options_, seat);
  edge->is_repair = true;
}

void Network::introduce(NodeId seat, const std::string& address, bool at_once) {
  if (seat == options_.self || !state_.seat(seat).is_taken()) return;
  seating_->introduce(seat, transport_.now(), at_once);
  Edge& edge = edge_to_seat(seat);
  edge.met_at = address;
}

// The address of a host may lead to another one, such as that of a bridge which all hosts have. So
// only a session shows that an address is right.
std::string Network::next_address(Edge& edge) {
  const std::string own = options_.sorted_addresses(state_.seat(edge.link.peer()).address);
  std::vector<std::string_view> all = split_words(own);
  if (!edge.met_at.empty()) {
    std::erase(all, edge.met_at);
    all.insert(all.begin(), edge.met_at);
  }
  return all.empty() ? "" : std::string(all[edge.num_calls++ % all.size()]);
}

bool Network::admits_to_seat(ConnectionId connection, const Greeting& hello) {
  if (hello.job == options_.job && hello.calls == state_.seat(options_.self).ticket &&
      hello.id < kSeats && hello.id != options_.self) {
    merge_seat(hello.id, hello.seat);
    if (state_.seat(hello.id).belongs_to(hello.seat.ticket)) return true;
    send_without_session(connection, FrameType::REFUSE,
                         encode(Refusal{"this host has lost its seat", ReasonCode::unseated}));
  } else {
    transport_.close(connection);
  }
  count_drop("a HELLO of or for a host that is gone");
  return false;
}

void Network::take_seats(StateBody& body) {
  for (const auto& [id, seat] : body.seats) merge_seat(id, seat);
  const auto is_outdated = [&](NodeId i) {
    const auto named = body.tickets.find(i);
    return named == body.tickets.end() || !state_.seat(i).belongs_to(named->second);
  };
  std::erase_if(body.nodes, [&](const auto& node) { return is_outdated(node.id); });
  std::erase_if(body.edges, [&](const auto& entry) {
    const auto [u, v] = entry.edge;
    return u >= v || is_outdated(u) || is_outdated(v);
  });
  std::vector<topology::Edge> links;
  for (auto& entry : body.edges) {
    const auto [u, v] = links.emplace_back(entry.edge);
    if (u == options_.self || v == options_.self) edge_to_seat(u + v - options_.self);
    entry.is_repair = false;
  }
  state_.add_links(std::move(links));
}

}  // namespace starling::cluster
