#include "consensus/descent/tracking_mix.h"

#include <optional>

namespace starling::descent {

namespace {

constexpr double kContraction = 0.05;
constexpr double kEnoughContraction = 0.06;  // a plan for 0.05 may round to either side of it
constexpr int kMostRepeats = 10'000;

// Only products, so that all processors count the same number.
int repeats_of(const MixPlan& plan) {
  int repeats = 1;
  for (double left = plan.contraction; left > kEnoughContraction && repeats < kMostRepeats;
       ++repeats)
    left *= plan.contraction;
  return repeats;
}

template <class Real>
Pending<Real> start_mixing(Context<Real>& self, const Tracked& v, int steps) {
  return v.rounded ? self.mix_short(*v.values, steps, v.rounded, v.copy)
                   : self.mix(v.values->cast<Real>(), steps);
}

template <class Real>
void take_mixed(const Tracked& tracked, const Vector<Real>& mixed) {
  Column& v = *tracked.values;
  if (tracked.rounded)
    std::ranges::copy(tracked.rounded->values(), v.data());
  else if constexpr (sizeof(Real) == sizeof(double))
    v = mixed;
  else  // keeps the digits that have not traveled
    v += mixed.template cast<double>() - v.cast<Real>().template cast<double>();
}

}  // namespace

// The rate of a random schedule holds only on average, so its mixes aim at the square.
int rounds_for_tracking(const Schedule& schedule) {
  const double target = schedule.period() ? kContraction : kContraction * kContraction;
  return static_cast<int>(std::min<long long>(schedule_steps(schedule, target), kMostRepeats));
}

template <class Real>
Task<bool> tracking_mix(Context<Real>& self, Tracked v, Piggyback* news, int doublings,
                        Tracked beside) {
  auto& run = self.parameters();
  const int reach = news ? rounds_across(run, self.round()) : 0;
  int steps = self.plan().steps(), repeats = 1;
  if (run.schedule) {  // all mixes of a step begin with the same round, so none is repeated
    steps = std::max(std::max(steps, run.tracking_rounds) << doublings, reach);
  } else {
    repeats = repeats_of(self.plan()) << doublings;
  }
  for (int k = 0; k < repeats; ++k) {
    std::optional<Pending<Real>> first;
    if (beside.values) first.emplace(start_mixing(self, beside, steps));
    if (news) self.attach_piggyback(news, false);
    auto mixing = start_mixing(self, v, steps);
    if (first) {
      const auto& mixed = co_await *first;
      take_mixed(beside, mixed);
    }
    const auto& mixed = co_await mixing;
    take_mixed(v, mixed);
  }
  if (const int missing = reach - steps * repeats; missing > 0) {
    auto flooding = self.mix_scalars(missing, *news);
    co_await flooding;
  }
  co_return true;
}

template Task<bool> tracking_mix(Context<float>&, Tracked, Piggyback*, int, Tracked);
template Task<bool> tracking_mix(Context<double>&, Tracked, Piggyback*, int, Tracked);

}  // namespace starling::descent
