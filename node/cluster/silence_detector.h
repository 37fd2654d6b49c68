#pragma once

#include <algorithm>
#include <array>
#include <vector>

#include "node/transport/transport.h"

namespace starling::cluster {

// Decides how long an edge may be silent before it counts as down.
//
//   limit = median + 8 MAD of the last 64 gaps between frames, within [grace, grace_max]
//
// Time in which this node itself did not run does not count: see exclude().
class SilenceDetector {
 public:
  // A frame has arrived.
  void reset(Instant now) {
    if (last_ > Instant(0)) gaps_[next_++ % kGaps] = now - last_;
    last_ = last_frame_at_ = now;
  }
  // Starts again without a frame.
  void restart(Instant now) { last_ = now; }
  void exclude(Instant paused, Instant now) { last_ = std::min(last_ + paused, now); }
  Instant silent_for(Instant now) const { return now - last_; }
  Instant last_frame_at() const { return last_frame_at_; }

  Instant limit(Instant grace, Instant grace_max) const {
    std::vector<Instant> gaps(gaps_.begin(), gaps_.begin() + std::min(next_, kGaps));
    if (gaps.empty()) return grace;
    const Instant middle = median(gaps);
    for (Instant& gap : gaps) gap = gap > middle ? gap - middle : middle - gap;
    return std::clamp(middle + 8 * median(gaps), grace, std::max(grace, grace_max));
  }

 private:
  static Instant median(std::vector<Instant>& values) {
    const auto middle = values.begin() + static_cast<std::ptrdiff_t>(values.size() / 2);
    std::nth_element(values.begin(), middle, values.end());
    return *middle;
  }
  static constexpr std::size_t kGaps = 64;
  std::array<Instant, kGaps> gaps_{};
  std::size_t next_ = 0;
  Instant last_{0};  // the silence counts from here
  Instant last_frame_at_{0};
};

}  // namespace starling::cluster
