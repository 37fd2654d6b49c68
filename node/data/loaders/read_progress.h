#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>

#include "modules.h"

namespace starling::data {

// Shows how much of a large or slow data set has been read: in place on a terminal, else in ever
// rarer lines.
class ReadProgress {
 public:
  // All files that a thread has open at the same time count together.
  static std::shared_ptr<ReadProgress> of_this_thread();
  ReadProgress();
  ~ReadProgress();
  ReadProgress(const ReadProgress&) = delete;
  ReadProgress& operator=(const ReadProgress&) = delete;

  void add(std::uint64_t bytes, const std::string& file);

 private:
  using Clock = std::chrono::steady_clock;
  bool terminal_, shown_ = false;
  std::uint64_t read_ = 0, next_bytes_;
  Clock::duration pause_;
  Clock::time_point next_time_;
};

}  // namespace starling::data
