#include "consensus/descent/line_search.h"

#include <algorithm>
#include <utility>

namespace starling::descent {

namespace {

// F along the segment from x to a trial point.
struct Segment {
  double first_slope = 0, last_slope = 0, change = INFINITY;

  bool descends() const { return change <= 1e-4 * first_slope; }
  bool steep() const { return last_slope < 0.9 * first_slope; }
  bool overshoots() const { return last_slope > -0.8 * first_slope; }
  bool curves() const { return std::isfinite(change) && last_slope > first_slope; }
  // The minimum of a parabola, as a multiple of the segment.
  double minimum_by_slopes() const { return first_slope / (first_slope - last_slope); }
  double minimum_by_values() const { return first_slope / (2 * (first_slope - change)); }
};

// The step lengths between one that is too short and one that is too long.
class Bracket {
 public:
  explicit Bracket(double first) : length_(first) {}
  double length() const { return length_; }
  bool open() const { return too_long_ == 0; }

  void lengthen(double factor) {
    too_short_ = length_;
    length_ = open() ? length_ * std::clamp(factor, 2.0, 100.0) : middle();
  }
  // After three failures the scale is far off, and the cuts become larger.
  void shorten(double factor) {
    too_long_ = length_;
    factor = ++cuts_ > 3 ? std::clamp(factor, 1e-3, 0.1) : std::clamp(factor, 0.1, 0.5);
    length_ = too_short_ > 0 ? middle() : length_ * factor;
  }

 private:
  double middle() const { return std::sqrt(too_short_) * std::sqrt(too_long_); }
  double length_, too_short_ = 0, too_long_ = 0;
  int cuts_ = 0;
};

// The loss of a linear model cannot fall below 0, whatever an almost flat Hessian promises.
double first_length(const Problem& problem, const Iterate& here, const Direction& direction) {
  const double most = 10 * (here.value + problem.penalty(here, direction));
  return problem.linear && direction.decrement > most ? most / direction.decrement : 1;
}

bool reaches_a_bound(const Problem& problem, const Column& from, const Column& to) {
  const auto x = to.array();
  return !problem.smooth() &&
         (x != from.array() && (x == problem.lower.array() || x == problem.upper.array())).any();
}

// The move from x to a trial point.
struct Move {
  bool empty = true, at_bound = false;
  double penalty = 0;  // its change
};

Move place_trial(const Problem& problem, const Column& x, const Direction& direction, double length,
                 Column& trial) {
  if (direction.ranges.empty()) {
    trial = x + length * direction.step;
    trial = problem.feasible(std::move(trial));
    return {.empty = trial == x, .penalty = problem.penalty_change(x, trial)};
  }
  Move move;
  trial = x;
  for (const auto& [k, low, high] : direction.ranges) {
    const double wanted = x[k] + length * direction.step[k], to = std::clamp(wanted, low, high);
    trial[k] = problem.precision == Precision::float32 ? static_cast<float>(to) : to;
    move.empty &= trial[k] == x[k];
    move.at_bound |= to != wanted;
    move.penalty += problem.l1[k] * (std::abs(trial[k]) - std::abs(x[k]));
  }
  return move;
}

// gradient . (trial - x)
double slope_along(const Direction& direction, const Column& x, const Column& trial,
                   const Column& gradient) {
  if (direction.ranges.empty()) return inner(gradient, trial - x);
  double sum = 0;
  for (const Direction::Range& range : direction.ranges)
    sum += gradient[range.k] * (trial[range.k] - x[range.k]);
  return sum;
}

}  // namespace

template <class Real>
Task<bool> line_search(GlobalObjective<Real>& f, Iterate& here, Direction& direction, Order order,
                       Acceptance acceptance, Iterate& before) {
  auto& problem = f.problem();
  constexpr int kMostTrials = 40;
  const bool wolfe = acceptance == Acceptance::wolfe;
  Bracket bracket(first_length(problem, here, direction));
  Iterate there = std::move(before), best;
  bool found = false;
  double suggested = 0;
  bool last_sum_finite = true;
  for (int trial = 0; trial < kMostTrials; ++trial) {
    const Move move = place_trial(problem, here.x, direction, bracket.length(), there.x);
    if (move.empty) {
      if (!wolfe || !bracket.open()) break;
      bracket.lengthen(10);
      continue;
    }
    Segment segment;
    segment.first_slope = slope_along(direction, here.x, there.x, here.gradient) + move.penalty;
    there.value = INFINITY;
    if (segment.first_slope < 0 && std::isfinite(segment.first_slope)) {
      co_await f.complete(there, order, &here);
      last_sum_finite = std::isfinite(there.value);
    }
    if (!std::isfinite(there.value)) {
      bracket.shorten(0.3);
      continue;
    }
    segment.change = there.value - here.value + move.penalty;
    segment.last_slope = slope_along(direction, here.x, there.x, there.gradient) + move.penalty;
    if (suggested == 0 && segment.curves())
      suggested = bracket.length() * segment.minimum_by_slopes();
    const bool level = segment.change <= f.noise(here) && !segment.overshoots();
    if (!segment.descends() && !level) {
      bracket.shorten(segment.minimum_by_values());
      continue;
    }
    const bool long_enough = !segment.steep() || move.at_bound;
    // A step may have missed a bound by its rounding. The next one is too short to lower F.
    const bool lands = !wolfe && reaches_a_bound(problem, here.x, there.x);
    if (segment.descends() || long_enough || lands) {
      std::swap(best, there);
      found = true;
    }
    if (long_enough || !wolfe) break;
    if (trial + 1 == kMostTrials && bracket.open()) co_return false;  // F falls without an end
    bracket.lengthen(segment.curves() ? segment.minimum_by_slopes() : 4);
  }
  if (!found && !last_sum_finite) {
    const Iterate again = co_await f.at_accepted(here.x, order);
    if (!std::isfinite(again.value)) here.value = again.value;
  }
  if (found) {
    if (order == Order::gradient) best.hessian.swap(here.hessian);
    before = std::exchange(here, std::move(best));
    before.hessian = Column();
  } else if (!direction.scaled && suggested > 0) {
    direction.step *= suggested;
    direction.decrement *= suggested;
    direction.scaled = true;
  }
  co_return found;
}

template Task<bool> line_search(GlobalObjective<float>&, Iterate&, Direction&, Order, Acceptance,
                                Iterate&);
template Task<bool> line_search(GlobalObjective<double>&, Iterate&, Direction&, Order, Acceptance,
                                Iterate&);

}  // namespace starling::descent
