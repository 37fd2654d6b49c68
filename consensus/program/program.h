#pragma once

#include <array>
#include <coroutine>
#include <cstddef>
#include <exception>
#include <new>
#include <optional>
#include <utility>
#include <vector>

#include "modules.h"

namespace starling::program {

// A first-in, first-out queue that stops allocating. std::deque allocates a block every few dozen
// values. For short queues that often run empty.
template <class T>
class Queue {
 public:
  bool empty() const { return head_ == values_.size(); }
  T& front() { return values_[head_]; }
  void push_back(T value) { values_.push_back(std::move(value)); }
  void pop_front() {
    if (++head_ < values_.size()) return;
    values_.clear();
    head_ = 0;
  }

 private:
  std::vector<T> values_;
  std::size_t head_ = 0;
};

// Reuses the frames of helper coroutines. An algorithm calls the same helpers in every step, and
// must not allocate after the first steps.
//
// Threads   one pool per thread; a frame returns to the thread that took it.
class FramePool {
 public:
  static void* take(std::size_t size) {
    FramePool& pool = mine();
    for (std::size_t i = 0; i < pool.count_; ++i)
      if (pool.free_[i].size == size) {
        void* frame = pool.free_[i].memory;
        pool.free_[i] = pool.free_[--pool.count_];
        return frame;
      }
    return ::operator new(size);
  }
  static void give(void* memory, std::size_t size) noexcept {
    FramePool& pool = mine();
    if (pool.count_ < pool.free_.size())
      pool.free_[pool.count_++] = {memory, size};
    else
      ::operator delete(memory);
  }

 private:
  struct Frame {
    void* memory;
    std::size_t size;
  };
  ~FramePool() {
    while (count_ > 0) ::operator delete(free_[--count_].memory);
  }
  static FramePool& mine() {
    thread_local FramePool pool;
    return pool;
  }

  std::array<Frame, 64> free_{};  // frames that are used once must leave room for the others
  std::size_t count_ = 0;
};

// A running algorithm: a coroutine that starts operations and awaits them. It starts suspended,
// runs on one thread, and may be destroyed whenever it is suspended.
class Program {
 public:
  struct promise_type {
    std::exception_ptr error;
    Program get_return_object() { return Program(Handle::from_promise(*this)); }
    std::suspend_always initial_suspend() noexcept { return {}; }
    std::suspend_always final_suspend() noexcept { return {}; }
    void return_void() {}
    void unhandled_exception() { error = std::current_exception(); }
  };
  using Handle = std::coroutine_handle<promise_type>;

  Program() = default;
  Program(Program&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
  Program& operator=(Program&& other) noexcept {
    std::swap(handle_, other.handle_);
    return *this;
  }
  ~Program() {
    if (handle_) handle_.destroy();
  }

  std::coroutine_handle<> handle() const { return handle_; }
  bool done() const { return !handle_ || handle_.done(); }
  void rethrow() const {
    if (handle_ && handle_.promise().error) std::rethrow_exception(handle_.promise().error);
  }

 private:
  explicit Program(Handle handle) : handle_(handle) {}
  Handle handle_;
};

// A helper of an algorithm, which awaits it immediately: `auto v = co_await helper(self, x);`
//
// The helper runs in place and resumes its parent by a plain call. Symmetric transfer is not a tail
// call at -O0 or under a sanitizer: the stack would grow with every helper that does not suspend.
template <class T>
class Task {
 public:
  struct promise_type {
    std::optional<T> value;
    std::exception_ptr error;
    std::coroutine_handle<> parent;  // null unless the parent waits

    static void* operator new(std::size_t size) { return FramePool::take(size); }
    static void operator delete(void* frame, std::size_t size) { FramePool::give(frame, size); }
    Task get_return_object() { return Task(Handle::from_promise(*this)); }
    std::suspend_always initial_suspend() noexcept { return {}; }
    struct Final {
      bool await_ready() noexcept { return false; }
      void await_suspend(std::coroutine_handle<promise_type> self) noexcept {
        if (auto waiting = self.promise().parent) waiting.resume();
      }
      void await_resume() noexcept {}
    };
    Final final_suspend() noexcept { return {}; }
    void return_value(T result) { value = std::move(result); }
    void unhandled_exception() { error = std::current_exception(); }
  };
  using Handle = std::coroutine_handle<promise_type>;

  Task(Task&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
  Task& operator=(Task&&) = delete;
  ~Task() {
    if (handle_) handle_.destroy();
  }

  bool await_ready() const noexcept { return false; }
  bool await_suspend(std::coroutine_handle<> parent) {
    handle_.resume();
    if (handle_.done()) return false;
    handle_.promise().parent = parent;
    return true;
  }
  T await_resume() {
    if (handle_.promise().error) std::rethrow_exception(handle_.promise().error);
    return std::move(*handle_.promise().value);
  }

 private:
  explicit Task(Handle handle) : handle_(handle) {}
  Handle handle_;
};

}  // namespace starling::program
