#pragma once

#include <cstdint>

#include "modules.h"

namespace starling::program {

// A cost, divided into the share of the algorithm and that of the monitor.
struct CostShares {
  std::uint64_t algorithm = 0, monitor = 0;
  CostShares& operator+=(const CostShares& more) {
    algorithm += more.algorithm;
    monitor += more.monitor;
    return *this;
  }
};

}  // namespace starling::program
