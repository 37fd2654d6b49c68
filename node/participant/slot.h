#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <mutex>

#include "modules.h"

namespace starling::participant {

// Passes vectors between the thread of a program and that of its node. The node shows a vector, and
// the program answers with another one.
//
// The version counts the turns. At an odd version, the program may read what the node shows; at an
// even one, the node may read the answer. So the lock protects only the version and two pointers:
// neither side copies a vector under it.
class Slot {
 public:
  struct Answer {
    const void* vector = nullptr;
    double value = 0;
  };

  // --- for the node
  // Shows a vector until the program answers. Returns no vector if the program has closed the slot.
  Answer ask(const void* vector) {
    std::unique_lock lock(mutex_);
    if (closed_) return {};
    shown_ = vector;
    ++version_;
    changed_.notify_all();
    changed_.wait(lock, [this] { return !programs_turn() || closed_; });
    if (!programs_turn()) return answer_;
    ++version_;
    return {};
  }
  // The last vector, or null. Later calls have no effect.
  void end(const void* vector) {
    const std::lock_guard lock(mutex_);
    if (ended_) return;
    ended_ = true;
    shown_ = vector;
    version_ += programs_turn() ? 2 : 1;
    changed_.notify_all();
  }
  // The thread of the node has nothing more to do.
  void finish() {
    const std::lock_guard lock(mutex_);
    finished_ = true;
    changed_.notify_all();
  }

  // --- for the program. A negative limit is no limit.
  // Waits until the program has the turn. Returns false after the limit.
  bool wait(std::chrono::milliseconds limit) {
    return wait_until(limit, [this] { return programs_turn(); });
  }
  bool wait_for_finish(std::chrono::milliseconds limit) {
    return wait_until(limit, [this] { return finished_; });
  }
  // Requires  wait() has returned true, and there was no answer since.
  const void* shown() const { return shown_; }
  bool ended() const {
    const std::lock_guard lock(mutex_);
    return ended_;
  }
  void answer(const Answer& answer) {
    const std::lock_guard lock(mutex_);
    answer_ = answer;
    ++version_;
    changed_.notify_all();
  }
  void close() {
    const std::lock_guard lock(mutex_);
    closed_ = true;
    changed_.notify_all();
  }

 private:
  bool programs_turn() const { return version_ % 2 == 1; }
  template <class Condition>
  bool wait_until(std::chrono::milliseconds limit, Condition condition) {
    std::unique_lock lock(mutex_);
    if (limit.count() >= 0) return changed_.wait_for(lock, limit, condition);
    changed_.wait(lock, condition);
    return true;
  }

  mutable std::mutex mutex_;
  std::condition_variable changed_;
  std::uint64_t version_ = 0;
  bool closed_ = false, ended_ = false, finished_ = false;
  const void* shown_ = nullptr;
  Answer answer_;
};

}  // namespace starling::participant
