#pragma once

#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

#include "consensus/program/piggyback.h"

namespace starling::execution {

// Estimates m, the time in which half of the nodes finish a gradient. The nodes compare no clocks
// and keep no list of speeds. They find the median by gradient tracking:
//
//   b         1 if this node needed longer than m, else 0
//   p      <- mix(p + b - (b of the step before))      tracks the fraction of such nodes
//   log m  <- mix(log m + 0.1 (p - 1/2))               starts at the mean of all nodes
//
// The mixes of the piggyback carry p and log m. Alone, p would change m by the same factor on all
// nodes, so a node would keep a bad start value.
class GradientPace {
 public:
  // The latest gradient took this time. Or it is still being computed, since this time.
  void observe(double seconds) { latest_ = std::max(seconds, kShortest); }
  // At the start of a step, before its first mix.
  void enter(Piggyback& piggyback) {
    if (latest_ == 0) return;
    if (!std::exchange(started_, true)) {
      piggyback.log_pace += std::log(latest_);
      return;
    }
    const double slow = latest_ > median_ ? 1 : 0;
    median_ =
        std::exp(piggyback.log_pace);  // as mixed in the last step, so almost equal everywhere
    piggyback.slow += slow - std::exchange(entered_, slow);
    piggyback.log_pace += kGain * (piggyback.slow - 0.5);
  }
  // m; infinite until the nodes have mixed their first times.
  double median() const { return median_; }

 private:
  static constexpr double kGain = 0.1, kShortest = 1e-6;
  bool started_ = false;
  double latest_ = 0, entered_ = 0;
  double median_ = std::numeric_limits<double>::infinity();
};

}  // namespace starling::execution
