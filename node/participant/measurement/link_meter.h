#pragma once

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "node/transport/transport.h"

namespace starling::participant {

// Measures the rate at which one peer can send, by asking it for blocks.
//
// The bytes that are asked for and have not arrived are as many as arrived in the last two round
// trips. So they double in each round trip until the line is full, and no long queue remains at the
// end. TCP needs time to gather speed, and a pause of either host disturbs a span of time. So the
// result comes from the best two spans in a row that agree, or else from the median of all.
class LinkMeter {
 public:
  static constexpr std::uint32_t kLargestBlock = 256 << 10;

  explicit LinkMeter(Instant round_trip)
      : memory_(2 * round_trip + std::chrono::milliseconds(50)),
        span_(std::max<Instant>(2 * round_trip, std::chrono::milliseconds(300))) {}

  // The size of the next block to ask for; 0: none now.
  std::uint32_t next_block() {
    const std::uint64_t recent = arrivals_.empty() ? 0 : received_ - arrivals_.front().bytes;
    const std::uint64_t window = std::clamp(recent, kLeastWindow, kLargestWindow);
    if (rate_ > 0 || asked_ >= received_ + window) return 0;
    const std::uint64_t block = std::min<std::uint64_t>(window / kBlocksInWindow, kLargestBlock);
    asked_ += block;
    return static_cast<std::uint32_t>(block);
  }

  void on_block(Instant now, std::size_t bytes) {
    arrivals_.push_back({now, received_});
    while (arrivals_.front().at < now - memory_) arrivals_.pop_front();
    received_ += bytes;
    if (!span_start_) span_start_ = Mark{now, received_};
    const std::uint64_t in_span = received_ - span_start_->bytes;
    if (rate_ > 0 || now < span_start_->at + span_ || in_span < kLeastWindow / 2) return;
    const std::chrono::duration<double> length = now - span_start_->at;
    span_start_ = Mark{now, received_};
    rates_.push_back(static_cast<double>(in_span) / length.count());
    const double last = rates_.back(), before = rates_.size() > 1 ? rates_.end()[-2] : 0;
    if (std::abs(last - before) <= kAgreement * last)
      steady_ = std::max(steady_, (last + before) / 2);
    if (rates_.size() >= kLeastSpans && std::abs(last - steady_) <= kAgreement * last)
      rate_ = steady_;
    if (rate_ > 0 || rates_.size() < kMostSpans) return;
    std::ranges::sort(rates_);
    rate_ = rates_[kMostSpans / 2];
  }

  // Bytes per second, when the line is free again; until then 0.
  double result() const { return received_ >= asked_ ? rate_ : 0; }

 private:
  static constexpr std::uint64_t kLeastWindow = 32 << 10, kLargestWindow = 64 << 20;
  static constexpr std::uint64_t kBlocksInWindow = 32;
  static constexpr std::size_t kLeastSpans = 5, kMostSpans = 13;
  static constexpr double kAgreement = 0.1;

  struct Mark {
    Instant at;
    std::uint64_t bytes;  // received so far
  };
  const Instant memory_, span_;
  std::uint64_t asked_ = 0, received_ = 0;
  std::deque<Mark> arrivals_;  // within the memory, each with the bytes before it
  std::optional<Mark> span_start_;
  std::vector<double> rates_;  // of the spans
  double steady_ = 0, rate_ = 0;
};

}  // namespace starling::participant
