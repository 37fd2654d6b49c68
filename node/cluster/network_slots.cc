// The edges of an open job. All that a frame says about a slot holds only for the host with the
// incarnation that the frame names, so nothing of an earlier holder reaches the next one.

#include <algorithm>

#include "node/cluster/network.h"
#include "topology/text.h"

namespace starling::cluster {

Network::Edge& Network::edge_to_slot(NodeId peer) {
  if (!edge_to(peer)) {
    state_.add_links({{std::min(options_.self, peer), std::max(options_.self, peer)}});
    add_edge(peer).is_repair = true;
  }
  Edge& edge = *edge_to(peer);
  if (edge.incarnation == 0) edge.incarnation = state_.slot(peer).incarnation;
  return edge;
}

void Network::tend_slots() {
  if (!overlay_->is_due(last_poll_)) return;
  Overlay::Moment moment{last_poll_, options_.grace, {}};
  for (const auto& edge : edges_) {
    if (edge->incarnation != 0) moment.grace = std::max(moment.grace, grace_of(*edge));
    if (edge->session) moment.sessions.insert(edge->link.peer());
  }
  const std::uint64_t version = state_.version();
  const std::vector<NodeId> before = state_.listed();
  overlay_->tend(moment);
  for (const NodeId i : before) {
    if (!state_.slot(i).is_taken()) forget_holder(i);
    if (overlay_->dials(i)) edge_to_slot(i);
  }
  if (state_.version() != version) broadcast_state();
}

bool Network::merge_slot(NodeId id, const Slot& slot) {
  const Slot before = state_.slot(id);
  // A host that has lost its slot learns that from a refusal, or at a door.
  const bool is_foreign = id == options_.self && !slot.belongs_to(before.incarnation);
  if (is_foreign || !state_.merge_slot(id, slot)) return false;
  if (!slot.belongs_to(before.incarnation)) forget_holder(id);
  broadcast_state();
  return true;
}

// The link stays, because streams refer to it.
void Network::forget_holder(NodeId slot) {
  overlay_->forget(slot);
  flapping_.excuse(slot);
  Edge* const edge = edge_to(slot);
  if (!edge || edge->incarnation == 0) return;
  stop_dialing(*edge);
  drop_session(*edge, "the host is gone");
  edge->link.forget_process();
  static_cast<PeerState&>(*edge) = PeerState(options_, slot);
  edge->is_repair = true;
}

void Network::introduce(NodeId slot, const std::string& address, bool at_once) {
  if (slot == options_.self || !state_.slot(slot).is_taken()) return;
  overlay_->introduce(slot, transport_.now(), at_once);
  Edge& edge = edge_to_slot(slot);
  edge.met_at = address;
}

// The address of a host may lead to another one, such as that of a bridge which all hosts have. So
// only a session shows that an address is right.
std::string Network::next_address(Edge& edge) {
  const std::string own = options_.sorted_addresses(state_.slot(edge.link.peer()).address);
  std::vector<std::string_view> all = split_words(own);
  if (!edge.met_at.empty()) {
    std::erase(all, edge.met_at);
    all.insert(all.begin(), edge.met_at);
  }
  return all.empty() ? "" : std::string(all[edge.num_calls++ % all.size()]);
}

bool Network::admits_to_slot(ConnectionId connection, const Greeting& hello) {
  if (hello.job == options_.job && hello.calls == state_.slot(options_.self).incarnation &&
      hello.id < kSlots && hello.id != options_.self) {
    merge_slot(hello.id, hello.slot);
    if (state_.slot(hello.id).belongs_to(hello.slot.incarnation)) return true;
    send_without_session(connection, FrameType::REFUSE,
                         encode(Refusal{"this host has lost its seat", ReasonCode::lost_slot}));
  } else {
    transport_.close(connection);
  }
  count_drop("a HELLO of or for a host that is gone");
  return false;
}

void Network::take_slots(StateBody& body) {
  for (const auto& [id, slot] : body.slots) merge_slot(id, slot);
  const auto is_outdated = [&](NodeId i) {
    const auto named = body.incarnations.find(i);
    return named == body.incarnations.end() || !state_.slot(i).belongs_to(named->second);
  };
  std::erase_if(body.nodes, [&](const auto& node) { return is_outdated(node.id); });
  std::erase_if(body.edges, [&](const auto& entry) {
    const auto [u, v] = entry.edge;
    return u >= v || is_outdated(u) || is_outdated(v);
  });
  std::vector<topology::Edge> links;
  for (auto& entry : body.edges) {
    const auto [u, v] = links.emplace_back(entry.edge);
    if (u == options_.self || v == options_.self) edge_to_slot(u + v - options_.self);
    entry.is_repair = false;
  }
  state_.add_links(std::move(links));
}

}  // namespace starling::cluster
