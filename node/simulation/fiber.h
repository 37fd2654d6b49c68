#pragma once

#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>

#include "modules.h"

namespace starling::simulation {

// A function with its own stack (stackful coroutine). It runs from resume() to its next suspend().
// With fibers, blocking functions take turns in one thread.
//
// Keeps     its stack of 1 MiB with a guard page; untouched pages take no memory.
// Requires  at destruction: never resumed, or done().
// Errors    resume() throws what the function throws. Each fiber has its own list of exceptions
//           being handled, so a fiber may suspend inside a catch block.
class Fiber {
 public:
  explicit Fiber(std::function<void()> body);
  ~Fiber();
  Fiber(const Fiber&) = delete;
  Fiber& operator=(const Fiber&) = delete;

  void resume();
  // Called on a fiber: returns to the caller of resume().
  static void suspend();
  bool done() const { return done_; }
  // The calls of resume() so far, of all fibers, and whether one of them has not returned. A signal
  // handler may ask.
  static std::uint64_t turns();
  static bool is_in_a_turn();

 private:
  struct Context;
  static void enter();
  void run();

  std::function<void()> body_;
  std::unique_ptr<Context> context_;
  std::exception_ptr error_;
  bool done_ = false;
};

}  // namespace starling::simulation
