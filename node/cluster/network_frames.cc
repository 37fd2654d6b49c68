// Checks a frame that arrives, and does what its type means.

#include "node/cluster/network.h"

namespace starling::cluster {

void Network::received(ConnectionId connection, ReceivedBytes head, ReceivedBytes payload) {
  const DecodedFrame frame = decode(head.bytes(), payload.bytes());
  Edge* edge = edge_of(connection);
  const bool in_session = edge && edge->connection == connection;
  // A refused frame is missing in its session, so the session must end. Without a session it may
  // have been a greeting, which the sender repeats on another connection.
  const auto refuse = [&](const std::string& reason) {
    if (in_session) return end_session(edge->link.peer(), reason);
    count_drop(reason);
    edge ? stop_dialing(*edge) : transport_.close(connection);
  };
  if (frame.error == FrameError::bad_version) on_other_version(edge, frame);
  if (!frame) return refuse("a frame refused: " + std::string(describe(frame.error)));
  const FrameType type = frame.header.type;
  if (type != FrameType::HELLO && type != FrameType::WELCOME && type != FrameType::REFUSE &&
      type != FrameType::PROBE) {
    if (!in_session || frame.header.session != edge->session ||
        frame.header.sender != edge->link.peer())
      return refuse("a frame outside a session");
    return on_session_frame(*edge, frame, std::move(head), std::move(payload));
  }
  if (verify(frame, head.bytes()) != FrameError::none)
    return refuse("a frame refused: bad checksum");
  if (type == FrameType::HELLO) return on_hello(connection, frame);
  if (type == FrameType::PROBE) return on_probe(connection, frame);
  if (!edge || edge->dialer.attempt() != connection) return refuse("an unexpected frame type");
  if (type == FrameType::WELCOME) return on_welcome(*edge, frame);
  const auto refusal = decode_refusal(frame.payload);
  if (!refusal) return count_drop("an unreadable REFUSE");
  on_refusal(*edge, *refusal);
  stop_dialing(*edge);
}

// The sender id may be wrong, because another version may write it elsewhere.
void Network::on_other_version(Edge* edge, const DecodedFrame& frame) {
  const std::string text = "wire version " + std::to_string(frame.version) + " there, " +
                           std::to_string(kWireVersion) +
                           " here; install the same version of Starling on all nodes";
  if (drops_["another wire version"]++ == 0)
    note((edge ? "node " + std::to_string(edge->link.peer()) : "a caller") +
         " is refused: " + text);
  if (edge && !edge->session)
    explain(*edge, {"node " + std::to_string(edge->link.peer()) + " is refused: " + text});
}

void Network::on_session_frame(Edge& edge, const DecodedFrame& frame, ReceivedBytes head,
                               ReceivedBytes payload) {
  const NodeId from = edge.link.peer();
  const FrameHeader& header = frame.header;
  edge.detector.hear_frame(transport_.now());
  edge.is_doubted = false;
  edge.gauge.end_frame();
  moved_here_ |= header.type == FrameType::DATA || header.type == FrameType::PART;
  edge.peer_has_model |= header.type == FrameType::DATA || (header.flags & kFlagHasModel) != 0;
  if (header.type == FrameType::DATA)
    return on_data(edge, frame, std::move(head), std::move(payload));
  if (verify(frame, head.bytes()) != FrameError::none) return end_session(from, "a bad checksum");
  if (!edge.link.received_all_before(header)) return end_session(from, "a DATA frame is missing");

  switch (header.type) {
    case FrameType::STATE:
      if (auto body = decode_state(frame.payload)) return on_state(edge, std::move(*body));
      return end_session(from, "an unreadable STATE");
    case FrameType::DONE:
      if (const auto body = decode_done(frame.payload)) return on_done(edge, *body, header);
      return end_session(from, "an unreadable DONE");
    case FrameType::ASK: {
      const auto ask = decode_ask(frame.payload);
      if (!ask) return end_session(from, "an unreadable ASK");
      return on_ask(edge, ask->offset);
    }
    case FrameType::PART: {
      const auto part = decode_part(frame.payload);
      if (!part) return end_session(from, "an unreadable PART");
      if (!edge.is_asked) return count_drop("a PART that nobody has asked for");
      std::vector<std::byte> bytes(part->bytes.begin(), part->bytes.end());
      update_.parts.push_back({from, part->step, part->offset, part->total, std::move(bytes)});
      return;
    }
    case FrameType::JOIN:
      return end_session(from, "a VISIT in a session");
    case FrameType::NEWS:
      if (!news_) return count_drop("NEWS outside a job of programs");
      if (news_->hear(frame.payload, state_.graph().nodes())) return;
      return end_session(from, "an unreadable NEWS");
    default:
      return on_beat(edge, frame);
  }
}

void Network::on_ask(Edge& edge, std::uint64_t offset) {
  if (!edge.is_guest && expected_view_ == view_)
    return count_drop("an ASK of a node that has a model");
  const NodeId from = edge.link.peer();
  std::erase_if(update_.asks, [&](const NetworkUpdate::Ask& old) { return old.from == from; });
  update_.asks.push_back({from, offset});
  const auto before = std::exchange(edge.parts_acknowledged, offset);
  const bool continues = before && *before <= offset && offset <= edge.parts_end;
  if (!continues) edge.parts_end = offset;
  if (!continues || before == offset)
    count_change(edge, Admission::Change::request, "it asks for the model too often");
}

// An operator who replaces a key may forget a host.
void Network::compare_keys(Edge& edge, std::uint64_t digest) {
  if (options_.keys_arrive_late) {
    if (std::exchange(edge.peer_keys, digest) == digest) return;
    // The peer has read new keys, and has dropped what they signed before. Send it again.
    edge.known_version = 0;
    edge.state_due = true;
    return count_change(edge, Admission::Change::request, "it changes its keys too often");
  }
  const bool other = digest != signatures_.digest();
  if (std::exchange(edge.other_keys, other) == other) return;
  note("the address book of node " + std::to_string(edge.link.peer()) +
       (other ? " has other keys than this one; update the older one and send SIGHUP"
              : " has the same keys again"));
  count_change(edge, Admission::Change::request, "it changes its address book too often");
}

// A neighbor may begin the next view before this node does. Its frames then wait in the link,
// within their credit.
void Network::on_data(Edge& edge, const DecodedFrame& frame, ReceivedBytes head,
                      ReceivedBytes payload) {
  edge.link.count_data_frame();
  edge.data_at = edge.detector.last_frame_at();
  edge.data_received += head.bytes().size() + payload.bytes().size();
  const bool is_of_view = !Link::outlives_views(frame.header.stream);
  if (is_of_view && frame.header.view != expected_view_) {
    if (verify(frame, head.bytes()) != FrameError::none)
      return end_session(edge.link.peer(), "a bad checksum");
    return count_drop(kOfAnotherView);
  }
  if (const char* error = edge.link.receive(frame, std::move(head), std::move(payload)))
    return end_session(edge.link.peer(), error);
  // The peer has begun this view, so it knows all about it.
  if (edge.spared && has_model_ && is_of_view) {
    edge.spared = false;
    if (state_.generation() == start_generation_) edge.start_version = start_version_;
  }
}

// The other end has begun a session. This news may be faster than its WELCOME.
void Network::await_welcome(Edge& edge) {
  const Instant now = transport_.now();
  edge.detector.restart(now);
  // It has answered our call, so it is not gone, however long a queue holds that answer.
  if (edge.dialer.is_open()) edge.detector.note_replacement();
  edge.dialer.expect_answer_by(now + grace_of(edge) / 2);
}

void Network::on_state(Edge& from, StateBody body) {
  bool changed = false;
  const NodeId sender = from.link.peer();
  if (const std::string forged = signatures_.check(body, state_, options_.keys_arrive_late);
      !forged.empty()) {
    const std::string what = "node " + std::to_string(sender) + " sent a forged entry";
    if (drops_[what]++ == 0) note(what + ": " + forged);
  }
  // If the neighbor knew our whole state before, it also knows what we learn from it now.
  const bool knew_all = from.known_version == state_.version();
  if (overlay_) take_slots(body);
  const NodeId nodes = state_.graph().nodes();
  bool reports = false;  // about an edge of the sender
  for (const auto& e : body.edges) {
    const auto [u, v] = e.edge;
    if (u >= v || v >= nodes) {
      count_drop("the state of an unknown edge");
      continue;
    }
    if (e.is_repair) changed |= merge_repair_edge(e.edge);
    if (!state_.graph().adjacent(u, v)) {  // of a switch that this node does not know yet
      state_.store_unknown_edge(e.edge, e.state);
    } else if (state_.merge_edge(state_.edge_index(u, v), e.state)) {
      changed = true;
      reports |= view_ != 0 && (u == sender || v == sender);
      Edge* own = u == options_.self ? edge_to(v) : v == options_.self ? edge_to(u) : nullptr;
      if (own && !own->session && e.state.up()) await_welcome(*own);
    }
  }
  for (const auto& n : body.nodes) {
    if (n.id >= nodes) {
      count_drop("the state of an unknown node");
      continue;
    }
    changed |= state_.merge_samples(n.id, n.samples);
    changed |= state_.merge_pace(n.id, n.pace);
    changed |= state_.merge_wishes(n.id, n.wishes);
    if (n.prepared) changed |= state_.merge_prepared(n.id, *n.prepared);
    if (n.next) changed |= state_.merge_next(n.id, *n.next);
  }
  for (const auto& s : body.statements) {
    if (s.id > nodes)
      count_drop("the state of an unknown node");
    else
      changed |= state_.merge_statement(s.id, s.revision, s.part, s.parts, s.text);
  }
  bool requests = false;  // a switch of the sender
  const auto merge = [&](const std::optional<Proposal>& p,
                         bool (ClusterState::*into)(const Proposal&)) {
    if (!p || p->origin >= nodes) return;
    if (p->sequence > state_.last_sequence() + kMaxChanges)
      return count_drop("a switch whose number jumps");
    if (!std::invoke(into, state_, *p)) return;
    changed = true;
    requests |= p->origin == sender;
  };
  merge(body.proposal, &ClusterState::merge_proposal);
  merge(body.in_force, &ClusterState::merge_in_force);
  changed |= state_.merge_start_overdue(body.start_overdue);
  if (knew_all) from.known_version = state_.version();
  if (!changed) return;
  broadcast_state();
  if (reports) count_change(from, Admission::Change::report);
  if (requests) count_change(from, Admission::Change::request, "it requests switches too often");
  // If the other end has marked an edge as down, its session must end here, too.
  for (auto& edge : edges_)
    if (edge->session && !edge->is_guest && !edge->peer_left && !state_of(*edge).up())
      drop_session(*edge, "the other end closed the edge");
}

// DONE speaks only for its sender. What it means for this node is decided in Membership.
void Network::on_done(Edge& edge, const DoneBody& body, const FrameHeader& header) {
  if (header.view == expected_view_) edge.link.acknowledge(header);
  send(edge, FrameType::BEAT, {}, edge.link.first_open(), kFlagDoneAcknowledged);
  if (body.status == kLeft) {
    edge.peer_left = true;  // it may return
    if (body.reason_code == ReasonCode::outdated)
      later_books_[edge.link.peer()] = {body.reason, body.reason_code};
    return mark_down(edge, Cause::left);
  }
  const ExitCode code{body.code};
  if (code == ExitCode::done || code == ExitCode::budget || body.status == kFailedTogether) {
    edge.done = body;
    return;
  }
  // A node that fails by itself is a lost node for the others.
  note("node " + std::to_string(edge.link.peer()) + " has ended: " + body.reason);
  edge.last_error = {"it has ended: " + body.reason};
  const Reason reason{body.reason, body.reason_code};
  // A sender that has lost the cluster has already waited for the run to go on.
  const bool in_run = (header.flags & kFlagHasModel) && code != ExitCode::lost;
  std::optional<StartFailure>& news = in_run ? update_.failed_in_run : update_.gave_up;
  if (!has_model_ && (code == ExitCode::usage || code == ExitCode::lost) &&
      body.status != kRefused && reason.code != ReasonCode::start_limit)
    news = {code, reason};
  if (!has_model_ && code == ExitCode::failed)
    news = {ExitCode::lost,
            {"lost node " + std::to_string(edge.link.peer()) + " at step " +
                 std::to_string(body.step) + ": " + body.reason,
             ReasonCode::lost_node}};
  edge.admission.keep_out_until(transport_.now() +
                                options_.grace);  // it still answers for a moment
  // If the sender lost the cluster because of this edge, its reason says nothing new.
  const bool because_of_us = has_model_ && state_of(edge).counter != edge.initial_counter;
  // The sender may have seen the first view end, which this node has not begun yet.
  if (code == ExitCode::lost && (has_model_ || reason.code == ReasonCode::lost_node))
    return because_of_us ? mark_down(edge, Cause::silent) : mark_down(edge, Cause::lost, reason);
  mark_down(edge, Cause::failed, reason);
}

}  // namespace starling::cluster
