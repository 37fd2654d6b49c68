// Whether a neighbor is alive: heartbeats, silence, and limits that follow the speed of the link.

#include <algorithm>

#include "node/cluster/network.h"

namespace starling::cluster {

void Network::measure_links() {
  if (last_poll_ - measured_at_ < std::chrono::milliseconds(25)) return;
  measured_at_ = last_poll_;
  grace_for_speed_ = Instant(0);
  for (auto& edge : edges_) {
    grace_for_speed_ = std::max(grace_for_speed_, edge->gauge.grace_for_speed(last_poll_));
    if (!edge->session) continue;
    edge->link.fit_window(last_poll_, edge->gauge.round_trip());
    edge->link.set_delay(edge->gauge.delay(last_poll_));
    if (const Protection now = transport_.protection(edge->connection);
        now.is_fallback && std::exchange(edge->told_fallback, now.why_curve) != now.why_curve)
      note("the link to node " + std::to_string(edge->link.peer()) +
           " keeps the slower cipher of CURVE, because " + std::string(now.why_curve));
    if (!edge->gauge.observe(transport_.traffic(edge->connection), last_poll_)) continue;
    edge->silence.restart(last_poll_);
    // Only a long frame holds back the heartbeats.
    moved_here_ |= last_poll_ - edge->silence.last_frame_at() > 2 * options_.beat;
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

Instant Network::grace_of(const Edge& edge) const {
  Instant needed = std::max(edge.gauge.grace_for_delay(), grace_for_speed_);
  if (edge.session || edge.fell_silent)  // a process that has closed its connection is not frozen
    needed = std::max(needed, flapping_.patience_with(edge.link.peer(), last_poll_));
  return std::max(options_.grace, std::min(needed, options_.grace_max));
}

bool Network::is_silent(const Edge& edge) const {
  return edge.silence.silent_for(last_poll_) >=
         edge.silence.limit(grace_of(edge), options_.grace_max);
}

void Network::check_silence() {
  for (auto& edge : edges_) {
    const bool up = state_of(*edge).up();
    if ((!up && !edge->session) || edge->done || edge->retired) continue;
    const Instant silent = edge->silence.silent_for(last_poll_);
    flapping_.observe_silence(edge->link.peer(), silent, last_poll_);
    if (silent < options_.grace / 2) continue;
    // Perhaps only the connection is broken, so try another one while there is time.
    if (edge->session && silent >= edge->silence.limit(grace_of(*edge) / 2, options_.grace_max)) {
      end_session(edge->link.peer(), "silent");
      edge->fell_silent = true;
    }
    if (!is_silent(*edge)) {
      // A slow link has a longer grace. The next view waits for its end, and so must the others.
      moved_here_ |= up && silent > options_.grace;
      continue;
    }
    if (up)
      update_.audit.push_back("the link to node " + std::to_string(edge->link.peer()) +
                              " is lost: " + (edge->fell_silent ? "silent" : "closed"));
    mark_down(*edge, edge->fell_silent ? Cause::silent : Cause::closed);
  }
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
  for (auto& edge : edges_)
    if (edge->session)
      send(*edge, FrameType::BEAT, body, edge->link.first_open(),
           edge->gauge.starts_ping(last_poll_) ? kFlagPing : 0);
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
    edge->news_due_at = last_poll_ + sessions * options_.beat;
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
