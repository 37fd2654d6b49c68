#include "node/files/old_snapshots.h"

#include <bit>

namespace starling::files {

// b7ac39f has today's scalars. 56be1a8 lacks those of drift, late gradients and the schedule of
// checks, which get the values with which a run begins.
void upgrade_scalars(Snapshot& snapshot) {
  constexpr std::size_t kFirstScalars = 43, kLastValue = 4;
  if (snapshot.scalars.size() != kFirstScalars) return;
  constexpr auto kUnknown = std::bit_cast<std::uint64_t>(-1.0);
  const std::uint64_t has_value = snapshot.scalars[kLastValue] != 0;
  std::vector<std::uint64_t> now;
  auto next = snapshot.scalars.begin();
  const auto copy_then_add = [&](int count, std::initializer_list<std::uint64_t> added) {
    now.insert(now.end(), next, next + count);
    now.insert(now.end(), added);
    next += count;
  };
  copy_then_add(3, {0});                           // gossip steps of the monitor
  copy_then_add(2, {has_value, 0, 0});             // no late gradients, no drift
  copy_then_add(2, {0});                           // drift in the piggyback
  copy_then_add(31, {0, has_value});               // entered drift and value
  copy_then_add(1, {kUnknown, 0, 0});              // MonitorReport
  copy_then_add(0, {0, 0, 0, 0, 0, kUnknown, 0});  // CheckSchedule
  copy_then_add(2, {kUnknown});                    // drift in the progress
  copy_then_add(2, {0, 0, 0});                     // only late gradients read these
  snapshot.scalars = std::move(now);
}

}  // namespace starling::files
