// Edges over time: views begin, the graph switches, and repair edges connect separated parts.

#include <algorithm>

#include "node/cluster/network.h"

namespace starling::cluster {

namespace {
constexpr Instant kLate = std::chrono::seconds(2);
}  // namespace

Network::Edge& Network::add_edge(NodeId peer) {
  edges_.push_back(std::make_unique<Edge>(options_, peer));
  Edge& added = *edges_.back();
  added.link.begin_view(expected_view_);
  added.detector.restart(transport_.now());
  std::sort(edges_.begin(), edges_.end(),
            [](const auto& a, const auto& b) { return a->link.peer() < b->link.peer(); });
  return added;
}

void Network::finish_streams(std::uint32_t finished) {
  for (auto& edge : edges_) edge->link.finish_streams(finished);
}

// --- the first start

// Whether the edge belongs to the tree of a breadth-first search. All nodes find the same one.
bool Network::in_start_tree(NodeId peer) const {
  const Graph& graph = state_.graph();
  std::vector<NodeId> parent(graph.nodes(), graph.nodes()), order{state_.listed()[0]};
  parent[order[0]] = order[0];
  for (std::size_t next = 0; next < order.size(); ++next)
    for (const NodeId j : graph.neighbors(order[next]))
      if (parent[j] == graph.nodes()) {
        parent[j] = order[next];
        order.push_back(j);
      }
  return parent[peer] == options_.self || parent[options_.self] == peer;
}

// At the first start every entry of the state is new, and a tree brings it to all nodes. The other
// edges carry the state only if the news stop, for example because a node of the tree is missing.
bool Network::holds_state_back(const Edge& edge) const {
  const bool undisturbed =
      has_model_ ? state_.generation() == start_generation_ : !state_.start_overdue();
  return options_.spares_edges && edge.spared && undisturbed && !done_ &&
         last_poll_ - news_at_ < options_.grace / 4;
}

bool Network::is_ahead_of_a_neighbor() const {
  return view_ != 0 && state_.generation() == view_generation_ &&
         std::ranges::any_of(edges_, [](const auto& edge) {
           return edge->session && !edge->is_guest && !edge->peer_has_model;
         });
}

// --- views

void Network::expect_view(std::uint64_t view) {
  expected_view_ = view;
  for (auto& edge : edges_) {
    edge->link.begin_view(view);
    if (!state_.required().adjacent(options_.self, edge->link.peer())) edge->link.deactivate();
  }
}

void Network::begin_view(std::uint64_t view) {
  if (view != expected_view_) expect_view(view);
  view_ = view;
  view_generation_ = state_.generation();
  if (!has_model_ && state_.complete() && state_.proposal().sequence == 0) {
    start_version_ = state_.version();
    start_generation_ = state_.generation();
  }
  // All members agree on the current graph, so no node needs an edge of an earlier one.
  for (auto& edge : edges_) {
    if (!edge->retired || edge->over) continue;
    if (state_.is_repair_edge(options_.self, edge->link.peer()))
      edge->retired = false;
    else
      close_edge(*edge, "not an edge any more");
  }
  for (auto& edge : edges_) {
    edge->initial_counter = state_of(*edge).counter;
    edge->is_asked = false;
  }
  set_has_model();
}

bool Network::renew_view() {
  const Edge* chosen = nullptr;
  for (const auto& edge : edges_)
    if (state_of(*edge).counter > 1 &&
        state_.required().adjacent(options_.self, edge->link.peer()) &&
        (!chosen || state_of(*edge).up()))
      chosen = edge.get();
  if (!chosen) return false;
  EdgeState state = state_of(*chosen);
  state.counter += 2;
  state_.merge_edge(state_.edge_index(options_.self, chosen->link.peer()), state);
  broadcast_state();
  return true;
}

// --- switches

void Network::prepare(const Graph& graph) {
  for (auto& edge : edges_) {
    const bool wanted = graph.adjacent(options_.self, edge->link.peer());
    if (edge->retired && wanted) {
      reactivate(*edge);
    } else if (!edge->retired && !wanted && !edge->link.is_active()) {
      edge->retired = true;
      close_edge(*edge, "the switch to its graph was replaced");
    }
  }
  for (const NodeId peer : graph.neighbors(options_.self))
    if (!edge_to(peer)) add_edge(peer).link.deactivate();
}

void Network::use(const Graph& by_listed_rank, std::uint32_t first_stream) {
  const Graph graph = state_.by_id(by_listed_rank);
  for (auto& edge : edges_) {
    if (graph.adjacent(options_.self, edge->link.peer())) {
      edge->link.activate(first_stream);
      edge->initial_counter = state_of(*edge).counter;
    } else if (!edge->retired && edge->link.is_active()) {
      edge->retired = true;
      edge->retired_at = first_stream;
    }
  }
}

void Network::reactivate(Edge& edge) {
  edge.retired = edge.over = false;
  edge.link.deactivate();
  edge.detector.restart(transport_.now());
  edge.dialer.restart(transport_.now());
}

// The other end has switched, too, as soon as it has finished a stream of the new graph. Then no
// end needs the edge. Until then, a cut connection is dialed again. The end that closes first may
// leave the other one without this information; the other one then stops after the usual silence.
void Network::close_retired_edges() {
  for (auto& edge : edges_) {
    if (!edge->retired || edge->over) continue;
    const Link& link = edge->link;
    const bool is_repair = state_.is_repair_edge(options_.self, link.peer());
    const auto finished =
        is_repair ? std::min(link.finished_here(), link.finished_there()) : link.finished_there();
    if (finished <= edge->retired_at && verdict_on(*edge) != FailureDetector::Verdict::dead)
      continue;
    if (is_repair) {  // it belongs to every graph, so its failure must be noticed
      edge->retired = false;
      edge->link.drop_streams();
      edge->link.deactivate();
    } else {
      close_edge(*edge, "not an edge any more");
    }
  }
}

void Network::close_edge(Edge& edge, const std::string& reason) {
  edge.over = true;
  stop_dialing(edge);
  drop_session(edge, reason);
  edge.link.drop_streams();
}

// --- guests

void Network::set_has_model() {
  if (std::exchange(has_model_, true)) return;
  options_.shared.erase(std::string(kStartValue));
  for (auto& edge : edges_)
    if (edge->session && edge->is_guest) drop_session(*edge, "reconnecting with a model");
}

void Network::make_guests_of_members() {
  for (auto& edge : edges_) {
    if (edge->is_guest || edge->peer_instance.empty()) continue;
    drop_session(*edge, "reconnecting with a model");
    mark_down(*edge, Cause::none);
  }
}

std::vector<NodeId> Network::donors() const {
  std::vector<NodeId> found;
  for (const auto& edge : edges_)
    if (!has_model_ && edge->session && edge->is_guest) found.push_back(edge->link.peer());
  if (news_)
    std::ranges::stable_partition(found, [this](NodeId i) { return news_->counts_of(i).made > 0; });
  return found;
}

void Network::ask(NodeId peer, std::uint64_t offset) {
  Edge* edge = edge_to(peer);
  if (!edge || !edge->session) return;
  edge->is_asked = true;
  send(*edge, FrameType::ASK, encode(AskBody{offset}));
}

// The parts in flight grow with those that have arrived, so they double in each round trip.
std::optional<std::uint64_t> Network::next_part(NodeId peer) const {
  constexpr std::uint64_t kFirstParts = 8, kMostParts = 512;
  const Edge* edge = edge_to(peer);
  if (!edge || !edge->session || !edge->parts_acknowledged) return std::nullopt;
  const std::uint64_t arrived = *edge->parts_acknowledged;
  const std::uint64_t window = std::min(kFirstParts + arrived / part_bytes(), kMostParts);
  if (edge->parts_end - arrived >= window * part_bytes()) return std::nullopt;
  return edge->parts_end;
}

void Network::send_part(NodeId peer, const PartBody& part) {
  Edge* edge = edge_to(peer);
  if (!edge || !edge->session) return;
  edge->parts_end = part.offset + part.bytes.size();
  // No ASK acknowledges a model of one part. So the next one begins a new fetch.
  if (part.bytes.size() == part.total) edge->parts_acknowledged = part.total;
  send(*edge, FrameType::PART, encode(part));
}

// --- who dials

bool Network::may_dial(const Edge& edge) const {
  const NodeId peer = edge.link.peer();
  if (blocked_.contains(peer) || !listens(peer)) return false;
  if (repair_to_ == peer || (overlay_ && !done_ && overlay_->dials(peer))) return true;
  if (edge.is_repair && !state_of(edge).up()) return false;
  return edge.dialer.we_dial() || peer_is_late(edge);
}

// The peer should dial, but it has not. A firewall may stop its calls. Or it talks to another
// process with the id of this node, and then it answers our call with that reason.
bool Network::peer_is_late(const Edge& edge) const {
  if (edge.retired || edge.done || done_) return false;
  // On a full line, only a call shows soon whether the process behind a closed connection is gone.
  const bool is_urgent = grace_for_line_ > options_.grace && edge.detector.seems_gone();
  const Instant late = is_urgent ? std::min(kLate, options_.grace / 2) : kLate;
  return !listens(options_.self) || edge.detector.silent_for(last_poll_) > late;
}

void Network::block_peers(std::set<NodeId> nodes) {
  blocked_ = std::move(nodes);
  for (auto& edge : edges_) {
    if (!blocked_.contains(edge->link.peer())) continue;
    stop_dialing(*edge);
    drop_session(*edge, "blocked for a test");
  }
}

// --- repair edges

void Network::dial_for_repair(std::optional<NodeId> peer) {
  repair_to_ = peer;
  if (peer) repair_edge_to(*peer).dialer.redial_at(transport_.now());
}

void Network::drop_repair_edges() {
  repair_to_.reset();
  for (auto& edge : edges_) {
    if (!edge->is_repair) continue;
    stop_dialing(*edge);
    drop_session(*edge, "the configured graph is complete");
    mark_down(*edge, Cause::none);
  }
}

// The edge to this node in the current graph, or else a repair edge: a new one, or an edge of a
// past or future graph.
Network::Edge& Network::repair_edge_to(NodeId peer) {
  Edge* edge = edge_to(peer);
  if (edge && state_.required().adjacent(options_.self, peer)) return *edge;
  if (state_.add_repair_edge({std::min(options_.self, peer), std::max(options_.self, peer)}))
    broadcast_state();
  if (!edge) edge = &add_edge(peer);
  if (edge->retired) reactivate(*edge);
  edge->is_repair = true;
  edge->dialer.leave_to_peer();
  return *edge;
}

// An earlier instance of this node may have made the edge. Then this node must have it, too, so
// that it notices the death of the other end.
bool Network::merge_repair_edge(const topology::Edge& edge) {
  const bool ours = edge.u == options_.self || edge.v == options_.self;
  if (!ours || state_.required().adjacent(edge.u, edge.v)) return state_.add_repair_edge(edge);
  repair_edge_to(edge.u == options_.self ? edge.v : edge.u);
  return true;
}

}  // namespace starling::cluster
