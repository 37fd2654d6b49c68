#include "consensus/execution/stride.h"

#include <algorithm>
#include <cmath>

namespace starling::execution {

namespace {

constexpr int kLeap = 4;

void add_to_fading(double& sum, double value) {
  constexpr double kKept = 0.7;
  sum = kKept * sum + value;
}

}  // namespace

void StrideWish::take_times(const MixingTime& total, int steps, int mixes) {
  const double mixing = total.mixing - seen_.mixing;
  add_to_fading(mixing_, mixing);
  add_to_fading(mixes_, mixes);
  add_to_fading(computing_, total.all - seen_.all - mixing);
  add_to_fading(steps_, steps);
  seen_ = total;
}

bool StrideWish::affords_gradient() const {
  constexpr double kStepsApart = 32;
  return mixing_ > 0 && (seen_.all - seconds_at_losses_) * steps_ >= kStepsApart * computing_;
}

void StrideWish::take_losses(double before, double after, int stride) {
  seconds_at_losses_ = seen_.all;
  if (!std::isfinite(after - before)) return;
  constexpr double kLostShare = 0.5;  // of the rise: the other nodes' rows have gained by the mix
  add_to_fading(rise_per_step_, kLostShare * (after - before) / stride);
  add_to_fading(loss_, std::abs(before));
}

// A doubling halves the overhead and doubles the waste. So no change undoes the last one.
std::uint32_t StrideWish::flags(int stride, std::uint64_t step, double rounds) const {
  constexpr double kLeastWaste = 0.04;  // less cannot be measured, and is not worth a longer stride
  constexpr double kMostWaste = 2;      // more would end the budget of steps with a poor model
  constexpr double kFewRounds = 5, kLastRounds = 3;
  if (rounds < kLastRounds) return Piggyback::kShorterStride;
  if (mixing_ == 0) return Piggyback::kNoLongerStride;
  const double overhead = mixing_ / mixes_ / (computing_ / steps_ * stride);
  const double measured = loss_ > 0 ? stride * rise_per_step_ / loss_ : 0;
  const double waste = std::max({kLeastWaste, stride / static_cast<double>(step), measured});
  if (2 * overhead < waste || measured > kMostWaste) return Piggyback::kShorterStride;
  const auto may_grow = [&](int factor, double rounds_needed) {
    return overhead >= 2 * (factor - 1) * waste && factor * measured <= kMostWaste &&
           rounds >= rounds_needed;
  };
  if (!may_grow(2, kFewRounds)) return Piggyback::kNoLongerStride;
  return may_grow(kLeap, 2 * kFewRounds) ? 0 : Piggyback::kNoLeap;
}

int next_stride(int stride, std::uint32_t flags) {
  constexpr int kLongestStride = 1 << 16;
  if (flags & Piggyback::kShorterStride) return std::max(stride / 2, 1);
  if (flags & Piggyback::kNoLongerStride) return stride;
  return std::min((flags & Piggyback::kNoLeap ? 2 : kLeap) * stride, kLongestStride);
}

int stride_within(int stride, int mixes, std::uint64_t steps_left) {
  const std::uint64_t most = steps_left / static_cast<std::uint64_t>(mixes);
  return static_cast<int>(std::clamp<std::uint64_t>(most, 1, static_cast<std::uint64_t>(stride)));
}

}  // namespace starling::execution
