#pragma once

#include <atomic>
#include <chrono>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "node/participant/live_node.h"
#include "node/participant/slot.h"

namespace starling::participant {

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
    std::string status = "starting", warning;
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
