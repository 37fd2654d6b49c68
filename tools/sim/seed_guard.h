#pragma once

#include <cstdint>

namespace starling::tools {

// Names the seed of a run that cannot name it itself: one that crashes, or in which a node computes
// without end. Virtual time stands still in such a loop, so the guard counts processor time. After
// 20 s in which a node has not yielded, the process exits with code 1. Lockstep gets ten minutes.
//
// Requires  one guard at a time, and problems whose single steps are short.
class SeedGuard {
 public:
  explicit SeedGuard(std::uint64_t seed);
  ~SeedGuard();
  SeedGuard(const SeedGuard&) = delete;
  SeedGuard& operator=(const SeedGuard&) = delete;
};

}  // namespace starling::tools
