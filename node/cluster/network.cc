#include "node/cluster/network.h"

#include <xxhash.h>

#include <algorithm>

#include "topology/random.h"

namespace starling::cluster {

namespace {
using std::chrono::milliseconds;
constexpr Instant kPaused = milliseconds(600);  // after a longer gap, this node did not run
}  // namespace

Network::Network(NetworkOptions options, ClusterState& state, Transport& transport)
    : options_(std::move(options)),
      state_(state),
      signatures_(options_.self, options_.keys),
      transport_(transport) {
  if (state.is_open()) overlay_.emplace(options_.self, state);
  for (NodeId peer : state.graph().neighbors(options_.self))
    edges_.push_back(std::make_unique<Edge>(options_, peer));
}

void Network::start() {
  started_ = true;
  last_poll_ = started_at_ = drops_since_ = transport_.now();
  for (auto& edge : edges_) edge->detector.restart(last_poll_);
}

std::vector<Link*> Network::links() {
  std::vector<Link*> links;
  for (auto& edge : edges_) links.push_back(&edge->link);
  return links;
}

Network::Edge* Network::edge_of(ConnectionId connection) {
  const auto found = by_connection_.find(connection);
  return found == by_connection_.end() ? nullptr : found->second;
}

Network::Edge* Network::edge_to(NodeId peer) {
  const auto peer_of = [](const auto& edge) { return edge->link.peer(); };
  const auto found = std::ranges::lower_bound(edges_, peer, {}, peer_of);
  return found != edges_.end() && peer_of(*found) == peer ? found->get() : nullptr;
}

bool Network::in_session(NodeId peer) const {
  const Edge* edge = edge_to(peer);
  return edge && edge->session != 0 && !edge->is_guest;
}

Reason Network::last_error(NodeId peer) const {
  const Edge* edge = edge_to(peer);
  return edge ? edge->last_error : Reason{};
}

CostShares Network::data_bytes() const {
  CostShares bytes;
  for (const auto& edge : edges_) bytes += edge->link.data_bytes();
  return bytes;
}

std::vector<NeighborReport> Network::neighbor_reports() const {
  std::vector<NeighborReport> reports;
  for (const auto& edge : edges_) {
    const NodeId peer = edge->link.peer();
    if (!edge->session && !state_.required().adjacent(options_.self, peer)) continue;
    const CostShares& sent = edge->link.data_bytes();
    reports.push_back({peer, edge->session != 0, sent.algorithm + sent.monitor, edge->data_received,
                       edge->last_error.text, edge->peer_beat,
                       transport_.protection(edge->connection), edge->is_suspect});
  }
  return reports;
}

void Network::poll(Instant timeout) {
  const Instant begin = transport_.now();
  if (auto update = address_update_.take()) take_addresses(std::move(*update));
  flush();
  const Instant wait = std::max(std::min(next_beat_, begin + timeout) - begin, Instant(0));
  transport_.poll(wait, *this);
  // This process may have been stopped or starved. Then do not charge the neighbors for that time,
  // because this node has only just begun to read their frames.
  const Instant paused = transport_.now() - last_poll_ - wait;
  last_poll_ = transport_.now();
  if (paused > kPaused)
    for (auto& edge : edges_) {
      edge->detector.exclude(paused, last_poll_);
      edge->gauge.end_frame();
    }
  if (!started_) return;
  // The waiting frames have been read by now, so a slow observer finds no false silence.
  measure_links();
  check_silence();
  close_retired_edges();
  if (overlay_ && !done_) tend_slots();
  dial_edges();
  if (last_poll_ >= next_beat_) {
    next_beat_ = last_poll_ + options_.beat;
    report_drops();
    if (at_beats_) at_beats_();
    send_beats();
  }
  flush();
}

DropCounts Network::drops() const {
  DropCounts all = transport_.drops();
  all.insert(drops_.begin(), drops_.end());
  return all;
}

// An operator should learn about an attack while it lasts, in at most one line per minute.
void Network::report_drops() {
  constexpr Instant kMinute = std::chrono::minutes(1);
  constexpr std::uint64_t kMany = 100;
  if (last_poll_ < next_report_) return;
  DropCounts now = drops();
  now.erase(kOfAnotherView);
  std::pair<std::uint64_t, std::string> most;
  std::uint64_t total = 0;
  for (const auto& [reason, count] : now) {
    total += count - reported_drops_[reason];
    most = std::max(most, {count - reported_drops_[reason], reason});
  }
  if (total >= kMany) {
    note(std::to_string(total) + " frames and connections dropped within a minute; most often " +
         most.second);
    next_report_ = last_poll_ + kMinute;
  } else if (last_poll_ < drops_since_ + kMinute) {
    return;
  }
  reported_drops_ = std::move(now);
  drops_since_ = last_poll_;
}

void Network::take_addresses(AddressUpdate update) {
  for (auto& edge : edges_) {
    const NodeId peer = edge->link.peer();
    if (options_.endpoints[peer] == update.endpoints[peer]) continue;
    stop_dialing(*edge);
    edge->dialer.restart(Instant(0));
  }
  options_.endpoints = std::move(update.endpoints);
  if (update.shared) options_.shared = std::move(*update.shared);
  if (update.keys) transport_.use_keys(*update.keys);
  if (update.signers) signatures_.use(*update.signers);
}

void Network::dial_edges() {
  for (auto& edge : edges_) {
    if (!may_dial(*edge) || (edge->connection && !edge->is_doubted) || edge->over ||
        edge->done_acknowledged || edge->dialer.pauses(last_poll_) ||
        !edge->admission.admits(last_poll_) || flapping_.pause_of(edge->link.peer(), last_poll_))
      continue;
    if (!overlay_ && options_.endpoints[edge->link.peer()].empty()) {
      edge->last_error = {"its address is not known yet"};
      continue;
    }
    if (edge->dialer.awaits_answer(last_poll_)) continue;
    if (edge->dialer.is_open() && !state_of(*edge).up()) edge->last_error = {kNoAnswerToGreeting};
    stop_dialing(*edge);
    dial(*edge);
  }
}

void Network::dial(Edge& edge) {
  const std::string address = overlay_ ? next_address(edge) : options_.endpoints[edge.link.peer()];
  if (address.empty()) return;
  RandomStream jitter(options_.seed, Purpose::jitter, options_.self,
                      static_cast<std::uint32_t>(++num_nonces_));
  const ConnectionId attempt =
      edge.dialer.dial(transport_, address, state_of(edge).up(), grace_of(edge), jitter.uniform());
  by_connection_[attempt] = &edge;
}

void Network::stop_dialing(Edge& edge) {
  if (!edge.dialer.attempt()) return;
  by_connection_.erase(edge.dialer.attempt());
  transport_.close(edge.dialer.give_up());
}

void Network::closed(ConnectionId connection, const Closure& closure) {
  Edge* edge = edge_of(connection);
  if (!edge) return;
  by_connection_.erase(connection);
  edge->last_error = {closure.text};
  if (closure.code == Closure::Code::unknown_key && !options_.keys_arrive_late)
    edge->last_error.text += "; if that book has removed this node, stop it";
  if (edge->dialer.attempt() == connection) {
    if (!edge->dialer.is_open() && !edge->session && !closure.is_timeout)
      edge->detector.note_refused_call();
    edge->dialer.give_up();
    // This call only served to acknowledge the DONE of the peer. The peer has ended.
    edge->over |= edge->done.has_value();
  }
  if (edge->connection == connection) forget_session(*edge);
}

void Network::forget_session(Edge& edge) {
  edge.connection = 0;
  edge.session = 0;
  edge.detector.note_end_of_connection(transport_.now());
  if (std::exchange(edge.is_doubted, false)) edge.detector.note_replacement();
  edge.dialer.restart(transport_.now());
}

void Network::drop_session(Edge& edge, const std::string& reason) {
  if (!edge.connection) return;
  by_connection_.erase(edge.connection);
  transport_.close(edge.connection);
  forget_session(edge);
  edge.last_error = {reason};
}

void Network::end_session(NodeId peer, const std::string& reason) {
  count_drop("a session ended: " + reason);
  if (Edge* edge = edge_to(peer)) drop_session(*edge, reason);
}

void Network::mark_down(Edge& edge, Cause cause, const Reason& reason) {
  EdgeState state = state_of(edge);
  if (!state.up()) return;
  state.counter += 1;
  state.cause = cause;
  state.reason = {reason.text.substr(0, kMaxReasonBytes), reason.code};
  state.step = status_.step;
  state_.merge_edge(state_.edge_index(options_.self, edge.link.peer()), state);
  broadcast_state();
}

// The edge was never up. Nodes that wait for the start learn why.
void Network::explain(Edge& edge, const Reason& reason) {
  EdgeState state = state_of(edge);
  if (state.up()) return;
  state.cause = Cause::failed;
  state.reason = {reason.text.substr(0, kMaxReasonBytes), reason.code};
  if (state_.merge_edge(state_.edge_index(options_.self, edge.link.peer()), state))
    broadcast_state();
}

void Network::expel(NodeId peer, const std::string& reason) {
  Edge* const edge = edge_to(peer);
  if (!edge) return;
  const Instant pause = edge->admission.expel(transport_.now());
  edge->done.reset();
  note("node " + std::to_string(peer) + " is kept out for " +
       std::to_string(std::chrono::ceil<std::chrono::seconds>(pause).count()) + " s: " + reason);
  count_drop("a node was kept out");
  drop_session(*edge, reason);
  mark_down(*edge, Cause::failed, {reason});
}

void Network::count_change(Edge& edge, Admission::Change change, const char* reason) {
  const std::size_t edges = state_.graph().neighbors(edge.link.peer()).size();
  if (!edge.admission.count(change, edges, transport_.now())) expel(edge.link.peer(), reason);
}

std::vector<std::pair<NodeId, DoneBody>> Network::endings() const {
  std::vector<std::pair<NodeId, DoneBody>> all;
  for (const auto& edge : edges_)
    if (edge->done && !edge->retired) all.emplace_back(edge->link.peer(), *edge->done);
  return all;
}

bool Network::all_ended() const {
  return std::all_of(edges_.begin(), edges_.end(), [](const auto& edge) {
    return edge->done || edge->session == 0 || edge->retired;
  });
}

void Network::broadcast_state() {
  news_at_ = transport_.now();
  for (auto& edge : edges_) edge->state_due = true;
}

void Network::flush() {
  if (news_) send_news();
  for (auto& edge : edges_) {
    if (!edge->session) continue;
    // The state goes first: later frames may depend on it.
    if (edge->state_due && !holds_state_back(*edge)) send_state(*edge);
    if (!edge->session) continue;
    if (!edge->link.send(transport_, edge->connection, edge->session)) {
      drop_session(*edge, "connection closed");
      continue;
    }
    while (const auto stream = edge->link.stream_to_acknowledge())
      send(*edge, FrameType::BEAT, {}, *stream);
    send_done(*edge);
  }
}

// A session loses nothing and keeps the order, so the peer will know everything that we send in it.
void Network::send_state(Edge& edge) {
  edge.state_due = false;
  const std::uint64_t known = std::exchange(edge.known_version, state_.version());
  for (StateBody& body : state_since(state_, known, edge.start_version)) {
    if (!edge.session) return;
    signatures_.attach(body);
    send(edge, FrameType::STATE, encode(body));
  }
}

void Network::finish(const DoneBody& done, bool abandon) {
  done_ = done;
  if (refused_ && done.code == exit_code(ExitCode::usage)) done_->status = kRefused;
  abandon_ = abandon;
}

void Network::send_done(Edge& edge) {
  if (!done_ || edge.done_sent || edge.retired || !(abandon_ || edge.link.all_sent())) return;
  edge.done_sent = true;
  DoneBody done = *done_;
  if (std::ranges::count(removed_, edge.link.peer()) > 0) {
    done.reason = notice_of_removal(edge.link.peer()).text;
    done.reason_code = ReasonCode::outdated;
  }
  send(edge, FrameType::DONE, encode(done));
}

bool Network::finished() const {
  for (const auto& edge : edges_) {
    if (edge->done_acknowledged || edge->retired) continue;
    if (state_of(*edge).cause == Cause::left) continue;  // the peer knows that this node leaves
    if (!edge->session) {
      // The end that dials continues until the other end acknowledges or refuses, because the other
      // end may still wait for DONE.
      if (edge->done && (!edge->dialer.we_dial() || edge->over)) continue;
      if (!state_of(*edge).up() && !edge->dialer.attempt()) continue;
    }
    if (verdict_on(*edge) == FailureDetector::Verdict::dead) continue;
    return false;
  }
  return true;
}

void Network::send(Edge& edge, FrameType type, std::string_view body, std::uint32_t stream,
                   std::uint8_t flags) {
  FrameHeader header = edge.link.header(type, edge.session, stream);
  header.flags = flags;
  if (has_model_ && (type == FrameType::BEAT || type == FrameType::DONE))
    header.flags |= kFlagHasModel;
  if (!send_frame(edge.connection, header, body)) drop_session(edge, "connection closed");
}

void Network::send_without_session(ConnectionId connection, FrameType type, std::string_view body) {
  FrameHeader header;
  header.type = type;
  header.sender = options_.self;
  header.view = view_;
  send_frame(connection, header, body);
}

bool Network::send_frame(ConnectionId connection, const FrameHeader& header,
                         std::string_view body) {
  const std::vector<std::byte> frame = control_frame(header, body);
  control_bytes_ += frame.size();
  return transport_.send(connection, frame, nullptr);
}

}  // namespace starling::cluster
