// Whether a neighbor is alive: heartbeats, silence, and limits that follow the speed of the link.

#include <algorithm>

#include "node/cluster/network.h"

namespace starling::cluster {

void Network::measure_links() {
  if (last_poll_ - measured_at_ < std::chrono::milliseconds(25)) return;
  measured_at_ = last_poll_;
  grace_for_speed_ = grace_for_line_ = Instant(0);
  for (auto& edge : edges_) {
    grace_for_speed_ = std::max(grace_for_speed_, edge->gauge.grace_for_speed(last_poll_));
    grace_for_line_ = std::max(grace_for_line_, edge->gauge.grace_for_line(last_poll_));
    if (!edge->session) continue;
    edge->link.fit_window(last_poll_, edge->gauge.round_trip());
    edge->link.set_delay(edge->gauge.delay(last_poll_));
    if (const Protection now = transport_.protection(edge->connection);
        now.is_fallback && std::exchange(edge->told_fallback, now.why_curve) != now.why_curve)
      note("the link to node " + std::to_string(edge->link.peer()) +
           " keeps the slower cipher of CURVE, because " + std::string(now.why_curve));
    if (!edge->gauge.observe(transport_.traffic(edge->connection), last_poll_)) continue;
    edge->detector.restart(last_poll_);
    // Only a long frame holds back the heartbeats.
    moved_here_ |= last_poll_ - edge->detector.last_frame_at() > 2 * options_.beat;
  }
}

std::pair<NodeId, Instant> Network::slowest_link() const {
  std::pair<NodeId, Instant> slowest{options_.self, 0};
  for (const auto& edge : edges_)
    if (const Instant delay = edge->gauge.delay(last_poll_);
        edge->session && delay > slowest.second)
      slowest = {edge->link.peer(), delay};
  return slowest;
}

FailureDetector::Needs Network::needs_of(const Edge& edge) const {
  return {std::max(edge.gauge.grace_for_delay(), grace_for_speed_),
          flapping_.patience_with(edge.link.peer(), last_poll_), grace_for_line_};
}

FailureDetector::Verdict Network::verdict_on(const Edge& edge) const {
  return edge.detector.judge(last_poll_, needs_of(edge));
}

// Behind a stall or a full queue, a new connection is no faster, and loses what is on its way. So
// the silent one stays until a new one has overtaken it. A node that cannot call closes it at once,
// which asks the peer to call.
void Network::replace_if_silent(Edge& edge) {
  const bool has_call = std::exchange(edge.has_spare_call, false) && edge.dialer.is_open();
  edge.is_doubted = edge.session && !edge.done && !edge.retired &&
                    edge.detector.should_replace_connection(last_poll_, needs_of(edge));
  if (edge.is_doubted &&
      (has_call || !may_dial(edge) || verdict_on(edge) == FailureDetector::Verdict::dead))
    end_session(edge.link.peer(), "silent");
  if (edge.session && !edge.is_doubted) return stop_dialing(edge);
  if (has_call) send_hello(edge);
}

void Network::check_silence() {
  using Verdict = FailureDetector::Verdict;
  for (auto& edge : edges_) {
    replace_if_silent(*edge);
    const bool up = state_of(*edge).up();
    if ((!up && !edge->session) || edge->done || edge->retired) {
      edge->is_suspect = false;
      continue;
    }
    FailureDetector& detector = edge->detector;
    const Instant silent = detector.silent_for(last_poll_);
    flapping_.observe_silence(edge->link.peer(), silent, last_poll_);
    const Verdict verdict = silent < options_.grace / 2 ? Verdict::alive : verdict_on(*edge);
    if (verdict != Verdict::dead) {
      set_suspect(*edge, up && verdict == Verdict::suspect);
      // The next view waits for the end of this silence, and so must the others.
      moved_here_ |= up && silent > options_.grace;
      continue;
    }
    if (up)
      update_.audit.push_back("the link to node " + std::to_string(edge->link.peer()) +
                              " is lost: " + (detector.seems_gone() ? "closed" : "silent"));
    edge->is_suspect = false;
    mark_down(*edge, detector.seems_gone() ? Cause::closed : Cause::silent);
  }
}

void Network::set_suspect(Edge& edge, bool is_suspect) {
  if (std::exchange(edge.is_suspect, is_suspect) == is_suspect) return;
  update_.audit.push_back("node " + std::to_string(edge.link.peer()) +
                          (is_suspect ? " is silent, and suspect" : " is no longer suspect"));
}

// The heartbeats of six hosts alone can fill 256 kbit/s. The peer sees the same queues, and allows
// at least three of these gaps. If it does not, the longest gap is still below half of its limit.
Instant Network::beat_of(const Edge& edge) const {
  const Instant longest = options_.detector_limits().silence / 3;
  const Instant gap = LinkGauge::kRoundTripsPerGrace / 3 * edge.gauge.time_in_queues();
  return std::max(options_.beat, std::min(gap, longest));
}

// The counter `motion` grows while any node receives vectors, computes for the next view, or is
// patient with a neighbor. The waits for records, and after a signal, begin when it stands still.
void Network::send_beats() {
  if (std::exchange(moved_here_, false) || is_busy_) {
    ++motion_;
    moved_at_ = last_poll_;
  }
  status_.keys = signatures_.digest();
  status_.motion = motion_;
  const std::string body = encode(status_);
  for (auto& edge : edges_) {
    if (!edge->session || last_poll_ < edge->beat_at + beat_of(*edge)) continue;
    edge->beat_at = last_poll_;
    send(*edge, FrameType::BEAT, body, edge->link.first_open(),
         edge->gauge.starts_ping(last_poll_) ? kFlagPing : 0);
  }
}

// A node with more neighbors tells each one less often, so its bytes per second stay.
void Network::send_news() {
  constexpr Instant kBetweenLooks = std::chrono::milliseconds(20);  // while nothing is new
  const auto tell = [this](Edge& edge, bool with_cards) {
    const std::string body = edge.session ? news_->tell(edge.told, with_cards) : "";
    if (!body.empty()) send(edge, FrameType::NEWS, body);
    return !body.empty();
  };
  const JobNews::Urgent urgent = news_->advance(last_poll_);
  for (std::size_t tried = 0; urgent.counts && tried < edges_.size(); ++tried)
    if (tell(*edges_[urgent_news_++ % edges_.size()], false)) break;
  for (auto& edge : edges_) {
    if (last_poll_ < edge->news_due_at && !urgent.cards) continue;
    edge->news_due_at = last_poll_ + kBetweenLooks;
    if (!tell(*edge, true)) continue;
    const auto sessions = std::ranges::count_if(edges_, [](auto& e) { return e->session != 0; });
    edge->news_due_at = last_poll_ + sessions * beat_of(*edge);
  }
}

void Network::ping(Edge& edge) {
  if (edge.session && edge.gauge.starts_ping(transport_.now()))
    send(edge, FrameType::BEAT, {}, edge.link.first_open(), kFlagPing);
}

void Network::on_beat(Edge& edge, const DecodedFrame& frame) {
  const FrameHeader& header = frame.header;
  if (header.view == expected_view_ || Link::outlives_views(header.stream))
    edge.link.acknowledge(header);
  if (done_ && (header.flags & kFlagDoneAcknowledged)) edge.done_acknowledged = true;
  if (header.flags & kFlagPing) send(edge, FrameType::BEAT, {}, edge.link.first_open(), kFlagPong);
  if (header.flags & kFlagPong) {
    edge.gauge.end_ping(transport_.now());
    // With keys, the first answer waits behind signatures. A window for that time would be too big.
    if (transport_.protection(edge.connection).cipher != Protection().cipher) ping(edge);
  }
  const auto beat = frame.payload.empty() ? std::nullopt : decode_beat(frame.payload);
  if (!beat) return;
  edge.peer_beat = *beat;
  if (beat->motion > motion_) {
    motion_ = beat->motion;
    moved_at_ = transport_.now();
  }
  if (signatures_.digest() != 0 && beat->keys != 0) compare_keys(edge, beat->keys);
}

std::pair<Instant, bool> Network::last_data_of(NodeId peer) const {
  const Edge& edge = *edge_to(peer);
  return {edge.data_at, edge.peer_beat.waiting_for.has_value()};
}

}  // namespace starling::cluster
