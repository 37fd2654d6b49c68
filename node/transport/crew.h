#pragma once

#include <condition_variable>
#include <cstddef>
#include <functional>
#include <mutex>
#include <optional>
#include <thread>
#include <vector>

#include "modules.h"

namespace starling::transport {

// Threads that help with jobs of some microseconds each. The caller takes jobs, too, so it never
// waits for a helper that has not woken up. The helpers start when they are first needed.
//
// Threads   One caller at a time.
class Crew {
 public:
  explicit Crew(std::size_t helpers) : wanted_(helpers) {}
  ~Crew();
  Crew(const Crew&) = delete;
  Crew& operator=(const Crew&) = delete;

  // Calls job(0) to job(count - 1), and returns whether all have returned true.
  // Requires  a job that does not throw.
  using Job = std::function<bool(std::size_t)>;
  bool all_of(std::size_t count, const Job& job);

 private:
  void hire();
  void work(bool waits);
  std::optional<std::size_t> take(bool waits);

  std::size_t wanted_;
  std::mutex mutex_;
  std::condition_variable has_work_, is_done_;
  const Job* job_ = nullptr;
  std::size_t count_ = 0, taken_ = 0, done_ = 0;
  bool succeeded_ = true, ends_ = false;
  std::vector<std::thread> helpers_;
};

}  // namespace starling::transport
