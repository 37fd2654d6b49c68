#include "node/cluster/link_gauge.h"

#include <algorithm>
#include <utility>

namespace starling::cluster {

namespace {
constexpr int kFirstPings = 4;
constexpr Instant kPingEvery = std::chrono::seconds(5), kSpeedMemory = std::chrono::minutes(5);
constexpr Instant kLongestGuess = std::chrono::milliseconds(200);
constexpr std::uint64_t kLeastSegmentBytes = 512;
constexpr int kFramesPerGrace = 4;
}  // namespace

void LinkGauge::begin_session(Instant set_up) {
  guess_ = std::min(set_up / 4, kLongestGuess);
  // The new connection may take a longer route.
  if (guess_ > 2 * round_trip()) round_trip_.reset();
  ping_at_.reset();
  frame_since_.reset();
  num_pings_ = 0;
  traffic_ = {};
}

bool LinkGauge::starts_ping(Instant now) {
  if (ping_at_ || (num_pings_ >= kFirstPings && now < next_ping_)) return false;
  num_pings_ = std::min(num_pings_ + 1, kFirstPings);
  ping_at_ = now;
  next_ping_ = now + kPingEvery;
  return true;
}

void LinkGauge::end_ping(Instant now) {
  if (!ping_at_) return;
  round_trip_ = std::min(round_trip_.value_or(Instant::max()), now - *ping_at_);
  ping_at_.reset();
}

bool LinkGauge::observe(const Traffic& traffic, Instant now) {
  const std::uint64_t before = std::exchange(traffic_, traffic).bytes_received;
  if (traffic.bytes_received < before + kLeastSegmentBytes) return false;
  if (!frame_since_) frame_since_ = now;
  if (now - *frame_since_ >= slowest_frame_ || now - slowest_at_ > kSpeedMemory) {
    slowest_frame_ = now - *frame_since_;
    slowest_at_ = now;
  }
  return true;
}

Instant LinkGauge::delay(Instant now) const {
  return round_trip() / 2 + grace_for_speed(now) / kFramesPerGrace;
}

Instant LinkGauge::grace_for_delay() const {
  return kRoundTripsPerGrace * std::max(round_trip_.value_or(guess_), traffic_.round_trip);
}

Instant LinkGauge::grace_for_speed(Instant now) const {
  return now - slowest_at_ > kSpeedMemory ? Instant(0) : kFramesPerGrace * slowest_frame_;
}

}  // namespace starling::cluster
