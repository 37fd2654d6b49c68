#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <tuple>
#include <utility>

#include "topology/schedule.h"
#include "topology/schedules/one_way.h"

namespace starling::topology {

// Remembers the results of a pure function.
//
// Threads   any. Each thread has its own results, because this module takes no locks.
template <class Key, class Value>
class Remembered {
 public:
  template <class Compute>
  Value at(const Key& key, Compute compute) {
    if (const auto found = results().find(key); found != results().end()) return found->second;
    Value value = compute();
    if (results().size() >= kMostResults) results().clear();
    results().emplace(key, value);
    return value;
  }

 private:
  using Results = std::map<Key, Value>;
  static constexpr std::size_t kMostResults = 1024;  // a random schedule always has new rounds

  Results& results() const {
    thread_local std::map<std::weak_ptr<void>, Results, std::owner_less<>> by_owner;
    const auto [place, is_new] = by_owner.try_emplace(identity_);
    if (is_new) std::erase_if(by_owner, [](const auto& entry) { return entry.first.expired(); });
    return place->second;
  }

  std::shared_ptr<void> identity_ = std::make_shared<char>();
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
