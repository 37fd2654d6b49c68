#pragma once

#include <chrono>
#include <csignal>
#include <optional>

#include "node/transport/transport.h"

namespace starling::embedding {

// A member that is told to leave first gives away what only it has: its latest steps, or the only
// model of the job. Meanwhile it must serve the others as ever, so the signal is hidden.
class Handover {
 public:
  int screen(int signal, Instant now) {
    if (signal != SIGTERM || is_over_) return signal;
    since_ = since_.value_or(now);
    return 0;
  }
  bool has_begun() const { return since_.has_value(); }
  // Requires  has_begun().
  void look(bool is_complete, Instant now) { is_over_ |= is_complete || now - *since_ > kLongest; }

 private:
  static constexpr Instant kLongest = std::chrono::seconds(15);  // half of the shortest spot notice

  std::optional<Instant> since_;
  bool is_over_ = false;
};

}  // namespace starling::embedding
