#include "consensus/monitoring/check_schedule.h"

#include <algorithm>
#include <cmath>
#include <utility>

namespace starling::monitoring {

namespace {

constexpr std::uint64_t kEvery = 20, kShare = 10, kFirst = 4;
constexpr double kContraction = 0.05;
constexpr double kShrinks = 3;  // by 2^3 from one check to the next

// The number of mixes that contract by 0.05. It multiplies, because the last bits of std::log
// differ between machines.
std::uint64_t strong_mixes(double contraction) {
  std::uint64_t mixes = 1;
  for (double left = contraction; left > kContraction && mixes < kEvery; ++mixes)
    left *= contraction;
  return mixes;
}

// The logarithm to base 2, linear between powers of two: equal bits on every machine.
double rough_log2(double value) {
  int exponent = 0;
  const double mantissa = std::frexp(value, &exponent);  // 0.5 <= mantissa < 1
  return exponent + 2 * mantissa - 2;
}

bool measured(double bound) { return bound > 0 && std::isfinite(bound); }

}  // namespace

std::uint64_t longest_check_interval(double contraction, std::uint64_t steps) {
  return std::max<std::uint64_t>(std::max(kEvery, steps / kShare) / strong_mixes(contraction), 1);
}

bool CheckSchedule::begin_round(std::uint64_t step, bool due) {
  if (!due && checks_ > 0 && step < next_) return false;
  if (checks_++ == 0) first_ = step;
  before_ = std::exchange(latest_, step);
  return waits_ = true;
}

void CheckSchedule::report(const StopSettings& stop, double contraction, double bound) {
  if (!std::exchange(waits_, false)) return;
  const double before = std::exchange(bound_, bound);
  // The bound of an accelerated run oscillates. So look more often when the target is near.
  const bool near = measured(bound) && bound < 8 * stop.gradient_norm;
  const std::uint64_t longest = std::max<std::uint64_t>(
      longest_check_interval(contraction, latest_ - first_) / (near ? 4 : 1), 1);
  std::uint64_t interval = longest;
  if (stop.check_every > 0) {
    interval = stop.check_every;
  } else if (checks_ == 1) {
    interval = std::min(longest, kFirst);
  } else if (measured(before) && measured(bound) && bound < before) {
    const double per_step =
        (rough_log2(before) - rough_log2(bound)) / static_cast<double>(latest_ - before_);
    const double to_target = rough_log2(bound) - rough_log2(stop.gradient_norm);
    const double shrinks =
        std::min(kShrinks / static_cast<double>(strong_mixes(contraction)), to_target);
    if (shrinks < per_step * static_cast<double>(longest))
      interval = static_cast<std::uint64_t>(std::ceil(std::max(shrinks, 0.0) / per_step));
  }
  next_ = latest_ + interval;
}

}  // namespace starling::monitoring
