#pragma once

#include <algorithm>
#include <cstdint>
#include <string>

#include "consensus/program/snapshot.h"

// The scalars in the checkpoint of a program. node/embedding/views/program_checkpoints.h has the
// whole format.

namespace starling::files {

namespace program_snapshot {

inline constexpr std::uint64_t kPlainVersion = 1, kCodedVersion = 2, kVersion = 3;
enum Scalar : std::size_t { kVersionAt, kKeepsGossip, kUpdated, kProgress, kOwnSteps, kScalars };

inline bool has_state(const Snapshot& snapshot, const std::string& name) {
  return std::ranges::count(snapshot.states, name, &Snapshot::State::name) > 0;
}

inline bool is_current(const Snapshot& snapshot) {
  return !has_state(snapshot, "x") && snapshot.scalars.size() == kScalars &&
         snapshot.scalars[kVersionAt] == kVersion;
}

}  // namespace program_snapshot

inline std::uint64_t progress_in(const Snapshot& snapshot, std::uint32_t nodes) {
  using namespace program_snapshot;
  return is_current(snapshot) ? snapshot.scalars[kProgress] : snapshot.step * nodes;
}

}  // namespace starling::files
