#include "consensus/descent/probes.h"

#include <algorithm>
#include <cmath>

#include "consensus/descent/gap_bound.h"

namespace starling::descent {

namespace {

constexpr double kEnergyPerGain = 1e3;               // of a probe, relative to a negligible gain
constexpr double kBand = 30;                         // by which a probe may miss that energy
constexpr double kMostGrowth = 1e3, kMostCut = 1e6;  // of a length, from one try to the next
constexpr double kRoundings = 16;                    // of x, which no step can avoid

double length_in(const ColumnScales& scales, const Column& s) {
  return length_of(s.cwiseProduct(scales.diagonal.cwiseSqrt()));
}

// The factor that brings a quadratic energy to its aim.
double factor_toward(double aim, double energy) {
  return std::clamp(std::sqrt(aim / std::abs(energy)), 1 / kMostCut, kMostGrowth);
}

// The largest multiple of s that fits between the bounds of a function.
double room_for(const Problem& problem, const Column& s) {
  double room = INFINITY;
  for (Index k = 0; k < problem.l1.size() && !problem.linear; ++k)
    if (s[k] != 0) room = std::min(room, (problem.upper[k] - problem.lower[k]) / std::abs(s[k]));
  return room;
}

}  // namespace

template <class Real>
Probes<Real>::Probes(GlobalObjective<Real>& f, const starling_data& data, ColumnScales scales)
    : f_(f), data_(data), scales_(std::move(scales)) {}

template <class Real>
double Probes<Real>::energy() const {
  return kEnergyPerGain * negligible_;
}

// F may tend to 0, where nothing is small in relation. Then the rounding of x is the measure, and
// if x tends to 0 as well, the first size.
template <class Real>
void Probes<Real>::set_limits(const Iterate& here) {
  size_ = here.size + problem_.penalty(here.x);
  if (first_size_ == 0)
    first_size_ = size_ = size_ > 0                 ? size_
                          : here.gradient.isZero(0) ? 1
                                                    : length_of(here.gradient);
  rounding_ = kRoundings * problem_.rounding(here.x, units_.size() > 0 ? bends_ : scales_.diagonal);
  negligible_ = std::max({problem_.by_precision(1e-9, 1e-6) * size_, rounding_,
                          problem_.epsilon() * problem_.epsilon() * first_size_});
}

// A function may be undefined beyond its bounds. A secant that would leave them begins earlier.
template <class Real>
auto Probes<Real>::measure(const Iterate& here, Column s) -> Task<std::optional<Probe>> {
  Column end = here.x + s, begin = here.x;
  for (Index k = 0; k < problem_.l1.size() && !problem_.linear; ++k)
    begin[k] += std::clamp(end[k], problem_.lower[k], problem_.upper[k]) - end[k];
  if (!problem_.linear) {
    end = problem_.feasible(std::move(end));
    begin = problem_.feasible(std::move(begin));
  }
  if (!end.allFinite()) co_return std::nullopt;
  const Iterate ahead = co_await f_.at(end, Order::gradient);
  Iterate further_back;
  if (begin != here.x) further_back = co_await f_.at(begin, Order::gradient);
  const Iterate& behind = begin != here.x ? further_back : here;
  if (!std::isfinite(ahead.value + behind.value)) co_return std::nullopt;
  Probe probe{{end - begin, ahead.gradient - behind.gradient}};
  probe.excess = ahead.value - behind.value - inner(probe.s, behind.gradient + probe.y / 2);
  co_return probe;
}

// A convex function changes by something between its slopes at both ends. A wrong slope leaves that
// range once the probe is short enough, and shrinks only in proportion to the length.
template <class Real>
Task<bool> Probes<Real>::compare_with_values(const Iterate& here, const Probe& probe) {
  constexpr double kValueRoundings = 64, kShortestShare = 0.1;
  // Terms of the size x . H x may cancel inside the function.
  const double noise =
      kValueRoundings * problem_.epsilon() * size_ + rounding_ / kRoundings / problem_.epsilon();
  const double excess = std::abs(probe.excess), bend = std::abs(probe.energy());
  const double hidden_gain = excess / std::max(bend, energy() / kBand) * excess / 2;
  if (problem_.linear || excess <= noise ||
      hidden_gain <= problem_.by_precision(1e-8, 1e-4) * size_)
    co_return true;
  const double share = std::min(kShortestShare, excess / (4 * bend));
  const std::optional<Probe> shorter = co_await measure(here, share * probe.s);
  has_wrong_gradient_ |=
      shorter &&
      std::abs(shorter->excess) > std::max(std::abs(shorter->energy()) + noise, share * excess / 2);
  co_return !has_wrong_gradient_;
}

// Moves all variables at once, with random signs, and changes their units until each has the same
// share of the energy. That finds a diagonal Hessian at once. Otherwise each round halves the
// orders of magnitude that are wrong.
template <class Real>
Task<bool> Probes<Real>::find_units(Iterate& here) {
  constexpr int kMostRounds = 16, kRoundsForUnused = 6, kProbes = 2;
  constexpr double kFirstUnit = 1e-3, kToleratedShare = 0.01, kRangeOfSum = 0x1p8;
  constexpr double kMostSlope = 1e8;
  const auto d = static_cast<double>(problem_.dimension);
  const bool is_first = units_.size() == 0;
  if (is_first) units_ = kFirstUnit * (here.x.array() != 0).select(here.x.cwiseAbs(), 1);
  // Since the last call, x may have grown so much that a probe would not move it.
  units_ = units_.cwiseMax(kRoundings * problem_.epsilon() * here.x.cwiseAbs());
  bends_.setZero(problem_.dimension);
  for (int round = 0;; ++round) {
    set_limits(here);
    if (f_.use_units(units_, kRangeOfSum)) here = co_await f_.at(here.x, Order::gradient);
    if (!std::isfinite(here.value)) co_return false;
    Column shares = Column::Zero(problem_.dimension);
    std::optional<Probe> probe;
    for (int count = 0; count < kProbes && (count == 0 || probe); ++count) {
      Column s = units_;
      for (Index k = 0; k < s.size(); ++k) {
        if (signs_.bits() & 1) s[k] = -s[k];
        if (problem_.smooth()) continue;
        const double up = problem_.upper[k] - here.x[k], down = problem_.lower[k] - here.x[k];
        if (s[k] > up || s[k] < down)
          s[k] = up > -down ? std::min(units_[k], up) : std::max(-units_[k], down);
      }
      probe = co_await measure(here, s);
      if (probe) shares += probe->y.cwiseProduct(units_).cwiseAbs() / kProbes;
    }
    if (!probe) {
      if (round >= kMostRounds) co_return false;
      units_ /= kMostGrowth;
      continue;
    }
    // Where a variable is missing from the gradient, its unit soon grows beyond what shows that.
    if (round < kRoundsForUnused && (shares.array() == 0).any() &&
        std::abs(probe->energy()) <= kBand * energy())
      co_await compare_with_values(here, *probe);
    double unsettled = 0;
    for (Index k = 0; k < shares.size(); ++k) {
      // A variable that hardly bends must not take all digits in the sum of the gradients.
      const double most = kMostSlope * energy() / std::abs(here.gradient[k] * units_[k]);
      const double factor = std::min(factor_toward(energy() / d, shares[k]), most);
      const bool is_near = factor < std::sqrt(kBand) && factor > 1 / std::sqrt(kBand);
      const bool is_unused = shares[k] == 0 && (!is_first || round >= kRoundsForUnused);
      if (is_unused) continue;
      units_[k] *= is_near ? std::sqrt(factor) : factor;  // the signs make a share noisy
      unsettled += factor > kBand || factor < 1 / kBand;
    }
    scales_.diagonal = (std::sqrt(energy() / d) * units_.cwiseInverse()).cwiseAbs2();
    bends_ = (shares.array() > 0).select(scales_.diagonal, 0);
    if (unsettled > kToleratedShare * d && round < kMostRounds) continue;
    set_limits(here);
    if (f_.use_units(units_, kRangeOfSum)) here = co_await f_.at(here.x, Order::gradient);
    co_await compare_with_values(here, *probe);
    bends_down_ = probe->energy() < -energy() / kBand;
    co_return std::isfinite(here.value);
  }
}

// Takes the model along its next direction. Returns false if F does not bend there within reach.
template <class Real>
Task<bool> Probes<Real>::follow(const Iterate& here, ConjugateSteps& model) {
  constexpr int kMostTries = 30;
  constexpr double kMostStretch = 1e13, kNarrowest = 2;
  const double aim = energy();
  Column s = model.next_direction();
  const auto stretch_of = [&](const Column& v) { return length_in(scales_, v) / std::sqrt(aim); };
  if (!(stretch_of(s) > 0)) co_return false;
  std::optional<Secant> too_short, too_long;
  double stretch = stretch_, low = 0, high = INFINITY;
  for (int tries = 0; tries < kMostTries && high > kNarrowest * low; ++tries) {
    const double wanted = stretch / stretch_of(s), room = room_for(problem_, s);
    s *= model.slope(s) > 0 ? -std::min(wanted, room) : std::min(wanted, room);
    std::optional<Probe> probe = co_await measure(here, s);
    const bool is_local = probe && probe->energy() <= kBand * aim;
    if (is_local) co_await compare_with_values(here, *probe);
    const double whole = probe ? probe->energy() : INFINITY;
    if (probe) model.separate(*probe);
    const double own = probe ? probe->energy() : INFINITY;
    if (is_local && (own >= aim / kBand || room <= wanted)) {
      stretch_ = std::min(stretch * factor_toward(aim, own), kMostGrowth);
      co_return model.advance(std::move(*probe), true);
    }
    // A part of s along the earlier directions may have caused most of the bend.
    const bool was_mixed = probe && std::abs(own) < whole / 2 && stretch_of(probe->s) > 0;
    if (was_mixed) {
      s = probe->s;
      low = 0, high = INFINITY;
      stretch = stretch_of(s) * (is_local ? factor_toward(aim, own) : factor_toward(aim, whole));
    } else {
      (is_local ? low : high) = stretch;
      const double guess = stretch * (probe ? factor_toward(aim, own) : 1 / kBand);
      stretch = guess > low && guess < high && (low == 0 || std::isinf(high))
                    ? guess
                    : std::sqrt(low) * std::sqrt(high);
    }
    if (probe) (is_local ? too_short : too_long) = std::move(*probe);
    if (stretch > kMostStretch) break;
  }
  stretch_ = 1;
  if (too_short && (!too_long || std::abs(model.slope(too_short->s)) > negligible_))
    co_return model.advance(std::move(*too_short), false);
  co_return (too_long && model.advance(std::move(*too_long), true));
}

template <class Real>
auto Probes<Real>::examine(Iterate& here, Direction& way) -> Task<Finding> {
  // Far from the optimum, a rough step serves as well. Small problems can afford an exact one.
  constexpr double kRoughStep = 1e-2;
  constexpr Index kFewDirections = 50, kMostDirections = 5000;
  if (here.hessian.size() > 0) {
    const Column diagonal = packed_diagonal(here.hessian, problem_.dimension).cwiseAbs();
    const double largest = largest_entry(diagonal);
    scales_ = {(diagonal.array() > 0).select(diagonal, largest > 0 ? largest : 1), {}};
  } else if (!problem_.linear) {
    const bool has_units = co_await find_units(here);
    if (!has_units) co_return Finding::undecided;
  }
  set_limits(here);
  ConjugateSteps model(problem_, here, scales_);
  const auto is_confirmed = [&] {
    const Column& left = model.residual();
    const double rest = std::min(gap_by_penalty(problem_, data_, here, left),
                                 gap_by_digits(problem_, scales_.inverse_square(left)));
    return model.is_complete() || rest <= std::max(negligible_, model.gain() * kRoughStep);
  };
  bool bends = true;
  const Index most = std::min(kFewDirections + 20 * problem_.dimension, kMostDirections);
  for (Index count = 1; bends && !has_wrong_gradient_ && !is_confirmed(); ++count) {
    const double before = model.gain();
    bends = co_await follow(here, model);
    const bool has_slowed =
        static_cast<double>(count) * (model.gain() - before) < kRoughStep * model.gain();
    bends &= count < most && !(count > kFewDirections && model.gain() > energy() && has_slowed);
  }
  if (has_wrong_gradient_) co_return Finding::wrong_gradient;
  way = {.step = model.step(), .ranges = {}, .decrement = 2 * model.gain()};
  if (model.gain() > negligible_) co_return Finding::descent;
  if (!is_confirmed() || bends_down_) co_return Finding::undecided;
  const bool is_coarse = co_await is_too_coarse();
  co_return is_coarse ? Finding::undecided : Finding::optimum;
}

// The rounding of x may cost more than the target. That is no fault where F is almost 0. But huge
// coefficients that cancel also make F look small, so a linear model compares with F at 0.
template <class Real>
Task<bool> Probes<Real>::is_too_coarse() {
  constexpr double kTarget = 1e-8, kOfEmptyModel = 1e-14;
  if (problem_.precision == Precision::float32)
    co_return (size_ > negligible_ && rounding_ > kRoundings * problem_.tolerance * size_);
  if (!problem_.linear || rounding_ <= kTarget * size_) co_return false;
  const Column zero = Column::Zero(problem_.dimension);
  const Iterate empty = co_await f_.at(zero, Order::gradient);
  co_return (rounding_ > kOfEmptyModel * empty.size);
}

template class Probes<float>;
template class Probes<double>;

}  // namespace starling::descent
