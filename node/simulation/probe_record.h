#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "modules.h"

namespace starling::simulation {

// What a simulated program has seen, for the rule `mixes`.
struct ProbeRecord {
  struct Result {
    std::uint64_t view = 0, step = 0, hash = 0;
  };
  std::vector<Result> results;    // of its mixes
  std::uint64_t changes = 0;      // that it has made
  bool has_lacked_giver = false;  // in a broadcast
  std::string wrong;              // the first result that no correct mix can have; empty: none
};

}  // namespace starling::simulation
