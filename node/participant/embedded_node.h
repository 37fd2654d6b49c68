#pragma once

#include <atomic>
#include <chrono>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include <condition_variable>
#include <cstdint>
#include "modules.h"
#include "node/participant/live_node.h"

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

// A node inside another program. It runs the same code as starling-node, on a thread of its own,
// and its objective is the program:
//
//   the program makes its own steps   local_steps() shows x to the program, whose next value is the
//                                     result. Seen from the program, that is one mix.
//   the program has a function        gradient() shows x to the program, which answers f and its
//                                     gradient
//
// If a view ends during a mix, the next view begins with the same x, and the node submits the same
// value again. So the program sees nothing but a longer call.
//
// Threads   one thread of the program at a time
class EmbeddedNode {
 public:
  // As starling_status in include/starling/starling.h.
  enum class Status { ok = 0, failed = 1, refused = 2, lost = 4, ended = 5, busy = 6 };

  struct Options {
    std::string config;            // a TOML file
    std::vector<std::string> set;  // "KEY=VALUE"
    std::optional<std::uint32_t> id;
    std::string meet, out;
    starling_precision precision = STARLING_FLOAT64;
    std::uint64_t dimension = 0;
    double smoothness = 0, convexity = 0;  // of a function; smoothness 0: no function
  };

  // Starts the thread of the node. x: its start value, which is copied.
  EmbeddedNode(Options options, const void* x);
  // Without close(), the other nodes see this one die.
  ~EmbeddedNode();

  // starling_wait(), starling_start(), ...
  Status wait(void* x, std::chrono::milliseconds limit);
  Status start(const void* x);
  Status answer(double value, const void* gradient);
  Status close(bool leave, std::chrono::milliseconds limit);
  void reload() { reload_ = true; }

  const std::string& error() const { return error_; }
  int exit_code() const { return exit_code_; }  // after close()
  struct Figures {
    std::uint32_t id = 0, size = 0;
    std::vector<std::uint32_t> members;
    std::uint64_t step = 0;
    ParticipantReport report;
    std::string status = "starting";
  };
  Figures figures() const;
  std::string stats() const;  // starling_stats()

 private:
  struct Functions;  // the table of the objective
  bool has_function() const { return options_.smoothness > 0; }
  std::size_t bytes() const { return options_.dimension * options_.precision; }
  Status refuse(const std::string& why);
  Status end_status();

  // On the thread of the node.
  void run();
  Config load() const;
  HostProgram host();
  void on_end(std::span<const std::byte> x, const ParticipantResult& result);
  int take_steps(const starling_local_steps& steps, void* x);
  int take_gradient(const void* x, void* gradient, double* value);

  const Options options_;
  std::vector<std::byte> start_, final_;
  Slot slot_;
  std::atomic<int> signal_{0};  // ParticipantOptions::signal
  std::atomic<bool> reload_{false};

  // Of the program's thread.
  bool pending_ = true;  // a value is submitted, and its result not fetched yet
  bool closing_ = false;
  std::string error_;

  // Of the node's thread.
  const void* submitted_ = nullptr;  // null: the program has its result
  bool view_began_ = false;          // since the last local steps

  // Written before slot_.end().
  Status end_status_ = Status::ended;
  std::string end_reason_ = "the run has ended";
  int exit_code_ = 0;  // written before slot_.finish()

  mutable std::mutex mutex_;  // of the figures
  Figures figures_;
  std::thread thread_;  // last: it uses the other members
};

}  // namespace starling::participant
