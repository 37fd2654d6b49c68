#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <tuple>
#include <utility>

#include "topology/schedule.h"
#include "topology/schedules/one_way.h"

namespace starling::topology {

// Remembers the results of a pure function.
//
// Threads   any. Two threads may both compute a missing result.
template <class Key, class Value>
class Remembered {
 public:
  template <class Compute>
  Value at(const Key& key, Compute compute) {
    {
      const std::lock_guard lock(mutex_);
      if (const auto found = values_.find(key); found != values_.end()) return found->second;
    }
    Value value = compute();
    const std::lock_guard lock(mutex_);
    if (values_.size() >= kMostValues) values_.clear();
    values_.emplace(key, value);
    return value;
  }

 private:
  static constexpr std::size_t kMostValues =
      1024;  // a random schedule never asks twice for a round
  std::mutex mutex_;
  std::map<Key, Value> values_;
};

// Each measure of a schedule costs at least a pass over all nodes. In a simulation, all nodes share
// one schedule and ask the same questions, so without this memo a step would cost n^2.
class ScheduleMemo {
 public:
  using Rounds = std::pair<std::uint64_t, std::uint64_t>;  // the first one, and how many

  Remembered<std::tuple<>, ScheduleRate> rate;
  Remembered<Rounds, double> contraction;
  Remembered<Rounds, std::optional<std::uint64_t>> reach;
  Remembered<double, Agreement> agreement;     // by target
  Remembered<std::uint64_t, PushGains> gains;  // by the rounds of a mix
};

// The first round that equals round t.
inline std::uint64_t phase_of(const Schedule& schedule, std::uint64_t t) {
  const auto period = schedule.period();
  return period && *period > 0 ? t % *period : t;
}

}  // namespace starling::topology
