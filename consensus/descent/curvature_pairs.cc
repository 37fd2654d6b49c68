#include "consensus/descent/curvature_pairs.h"

#include <algorithm>
#include <string>

namespace starling::descent {

namespace {

constexpr std::uint64_t kLeastPairs = 5, kMostPairs = 30;
// Values in all pairs: what is always affordable, and what never is.
constexpr std::uint64_t kFewPairValues = 1 << 23, kMostPairValues = 1 << 27;
// A coordinate whose gradient is within this factor of l1 may soon move, so pairs hold it, too.
constexpr double kNearness = 1.25;

// q += factor x, and then the product of q and `next`, in one pass over q.
double add_then_inner(double factor, const Column& x, Column& q, const Column& next) {
  return sum_of_pieces(q.size(), [&](Index first, Index count) {
    add_multiple(factor, &x[first], count, &q[first]);
    return inner(&next[first], &q[first], count);
  });
}

}  // namespace

CurvaturePairs::CurvaturePairs(const Problem& problem, const ProblemSize& size, Fit& fit)
    : problem_(problem),
      capacity_(capacity({static_cast<std::uint64_t>(problem.dimension), size.gradient_work},
                         problem.linear)),
      pairs_(kMostPairs) {
  fit.keep("scales.diagonal", scales_.diagonal);
  fit.keep("scales.means", scales_.means);
  fit.keep("factor", factor_);
  if (problem.l2_factors.size() > 0) fit.keep("pairs.l2", l2_);
  const double growth = problem.l2 - std::exchange(l2_, problem.l2);
  for (std::size_t k = 0; k < pairs_.size(); ++k) {
    Pair& pair = pairs_[k];
    fit.keep("s." + std::to_string(k), pair.s);
    fit.keep("y." + std::to_string(k), pair.y);
    fit.keep("entries." + std::to_string(k), pair.entries);
    pair.product = pair.s.size() > 0 ? inner(pair.s, pair.y) : inner(pair.field(1), pair.field(2));
  }
  if (problem.l2_factors.size() > 0) add_l2(growth);
  Iterate nobody;
  drop_old_pairs(nobody);  // a checkpoint may have more
}

// The pairs of the last fit on a path of penalties hold for this one, up to a term that is known.
void CurvaturePairs::add_l2(double growth) {
  for (Pair& pair : pairs_) {
    if (pair.s.size() == 0) continue;
    pair.y += growth * problem_.l2_factors.cwiseProduct(pair.s);
    pair.product = inner(pair.s, pair.y);
  }
  std::erase_if(pairs_, [](const Pair& pair) { return !(pair.product > 0); });
  pairs_.resize(kMostPairs);  // in the same memory, to which the Fit refers
}

// A gradient has two products for each value of the rows, and its work is rounded up by up to 2.
// The work of other objectives is not known, and may be far larger than it seems.
std::size_t CurvaturePairs::capacity(const ProblemSize& size, bool linear) {
  const std::uint64_t values =
      linear ? std::clamp(size.gradient_work / 4, kFewPairValues, kMostPairValues)
             : kMostPairValues;
  return std::clamp(values / 2 / std::max<std::uint64_t>(size.dimension, 1), kLeastPairs,
                    kMostPairs);
}

void CurvaturePairs::clear() { std::ranges::fill(pairs_, Pair()); }

CurvaturePairs::Pair CurvaturePairs::Pair::part(const std::vector<Index>& coordinates) const {
  if (s.size() > 0) return {s(coordinates), y(coordinates), {}};
  Pair found{Column::Zero(std::ssize(coordinates)), Column::Zero(std::ssize(coordinates)), {}};
  Index at = 0, place = 0;
  for (const Index k : coordinates) {
    while (at < entries.size() && entries[at] < static_cast<double>(k)) at += 3;
    if (at < entries.size() && entries[at] == static_cast<double>(k)) {
      found.s[place] = entries[at + 1];
      found.y[place] = entries[at + 2];
    }
    ++place;
  }
  return found;
}

// Pair::entries, or nothing if whole vectors are affordable or hardly larger.
Column CurvaturePairs::few_entries(const Iterate& here, const Iterate& before) const {
  if (problem_.smooth() || problem_.l1[0] == 0 || capacity_ == kMostPairs) return {};
  std::vector<double> entries;
  for (Index k = 0; k < problem_.dimension; ++k) {
    if (before.x[k] == 0 && problem_.rests(k, here.x[k], kNearness * here.gradient[k])) continue;
    if (std::ssize(entries) > problem_.dimension) return {};
    entries.insert(entries.end(), {static_cast<double>(k), here.x[k] - before.x[k],
                                   here.gradient[k] - before.gradient[k]});
  }
  return Eigen::Map<const Column>(entries.data(), std::ssize(entries));
}

void CurvaturePairs::drop_old_pairs(Iterate& heir) {
  Index room = 2 * problem_.dimension * static_cast<Index>(capacity_);
  for (Pair& pair : pairs_) {
    room -= pair.values();
    if (room >= 0) continue;
    if (heir.x.size() == 0) {
      heir.x.swap(pair.s);
      heir.gradient.swap(pair.y);
    }
    pair = Pair();
  }
}

bool CurvaturePairs::add(const Iterate& here, Iterate& before) {
  Pair pair{{}, {}, few_entries(here, before)};
  double y_square = 0;  // in the inverse of the scales
  if (pair.entries.size() > 0) {
    const Column s = pair.field(1), y = pair.field(2);
    const Column diagonal = scales_.diagonal(pair.field(0).cast<Index>().eval());
    pair.product = inner(s, y);
    y_square = inner(y, y.cwiseQuotient(diagonal));
  } else {
    pair.s.swap(before.x);
    pair.y.swap(before.gradient);
    pair.product = sum_of_pieces(problem_.dimension, [&](Index first, Index count) {
      auto s = pair.s.segment(first, count), y = pair.y.segment(first, count);
      s = here.x.segment(first, count) - s;
      y = here.gradient.segment(first, count) - y;
      return inner(s, y);
    });
    Column solved = has_preconditioner() ? pair.y : Column();
    if (has_preconditioner()) preconditioner_->solve(1, solved);
    y_square = has_preconditioner() ? inner(pair.y, solved) : scales_.inverse_square(pair.y);
  }
  if (!std::isnormal(pair.product) || pair.product < 0) return false;
  factor_ = pair.product / y_square;
  std::ranges::rotate(pairs_, pairs_.end() - 1);
  std::swap(pairs_.front(), pair);
  if (before.x.size() == 0) {
    before.x.swap(pair.s);
    before.gradient.swap(pair.y);
  }
  drop_old_pairs(before);
  return true;
}

template <class Guess>
void CurvaturePairs::two_loops(const std::vector<Pair>& pairs, const Guess& guess, Column& q) {
  const auto used = static_cast<std::size_t>(
      std::ranges::count_if(pairs, [](const Pair& pair) { return pair.s.size() > 0; }));
  if (used == 0) return guess(q);
  std::vector<double> alpha{inner(pairs[0].s, q) / pairs[0].product};
  for (std::size_t k = 1; k < used; ++k)
    alpha.push_back(add_then_inner(-alpha.back(), pairs[k - 1].y, q, pairs[k].s) /
                    pairs[k].product);
  add_multiple(-alpha.back(), pairs[used - 1].y, q);
  guess(q);
  double along = inner(pairs[used - 1].y, q);
  for (std::size_t k = used - 1; k > 0; --k)
    along = add_then_inner(alpha[k] - along / pairs[k].product, pairs[k].s, q, pairs[k - 1].y);
  add_multiple(alpha[0] - along / pairs[0].product, pairs[0].s, q);
}

void CurvaturePairs::step_within_ranges(const Iterate& here, const Column& awake, double factor,
                                        Direction& direction) const {
  const Column &x = here.x, &gradient = here.gradient;
  Column& step = direction.step.setZero(x.size());
  std::vector<Index> free;
  for (Index at = 0; at < (awake.size() > 0 ? awake.size() : x.size()); ++at) {
    const Index k = awake.size() > 0 ? static_cast<Index>(awake[at]) : at;
    if (problem_.rests(k, x[k], gradient[k])) continue;
    const double slope = problem_.slope_of(k, x[k], gradient[k]);
    const auto [low, high] = problem_.smooth_range(k, x[k], slope);
    direction.ranges.push_back({k, low, high});
    step[k] = -factor * (slope / scales_.diagonal[k]);
    if (const double to = x[k] + step[k]; low < to && to < high) free.push_back(k);
  }
  // A pair in which other coordinates have moved much says little about the free ones.
  std::vector<Pair> reduced;
  for (const Pair& pair : pairs_) {
    if (pair.values() == 0) break;
    Pair part = pair.part(free);
    part.product = inner(part.s, part.y);
    if (part.product > 0.1 * pair.product) reduced.push_back(std::move(part));
  }
  if (!reduced.empty()) {
    const Column diagonal = scales_.diagonal(free), &y = reduced.front().y;
    const double own = reduced.front().product / inner(y, y.cwiseQuotient(diagonal));
    Column q(diagonal.size());
    std::ranges::transform(free, q.begin(),
                           [&](Index k) { return -problem_.slope_of(k, x[k], gradient[k]); });
    two_loops(
        reduced, [&](Column& v) { v = own * v.cwiseQuotient(diagonal); }, q);
    step(free) = q;
  }
  for (const auto& [k, low, high] : direction.ranges)
    direction.decrement -= problem_.slope_of(k, x[k], gradient[k]) * step[k];
}

void CurvaturePairs::find_direction(const Iterate& here, Direction& direction) const {
  find_direction(here, Column(), direction);
}

void CurvaturePairs::advance(const Iterate& here, Iterate& before, Direction& direction) {
  const bool added = add(here, before);
  find_direction(here, added ? pairs_.front().field(0) : Column(), direction);
}

void CurvaturePairs::find_direction(const Iterate& here, const Column& awake,
                                    Direction& direction) const {
  direction = {.step = std::move(direction.step), .ranges = std::move(direction.ranges)};
  direction.ranges.clear();
  if (!std::isfinite(here.value)) return direction.step.resize(0);
  direction.scaled = !empty() || problem_.linear;
  double factor = empty() ? 1 : factor_;
  if (!direction.scaled) {
    const Column slope = problem_.subgradient(here.x, here.gradient);
    if (largest_entry(slope) > 0)
      factor = 1 / length_of(slope.cwiseQuotient(scales_.diagonal.cwiseSqrt()));
  }
  if (problem_.smooth()) {
    direction.step = -here.gradient;
    two_loops(
        pairs_,
        [&](Column& v) {
          has_preconditioner() ? preconditioner_->solve(factor, v) : scales_.solve(factor, v);
        },
        direction.step);
    direction.decrement = -inner(here.gradient, direction.step);
  } else {
    step_within_ranges(here, awake, factor, direction);
  }
  if (problem_.linear && direction.ranges.empty()) {
    direction.rounding = problem_.rounding(here.x, scales_.diagonal);
  } else if (problem_.linear) {
    std::vector<Index> moving(direction.ranges.size());
    std::ranges::transform(direction.ranges, moving.begin(), &Direction::Range::k);
    direction.rounding = problem_.rounding(here.x(moving), scales_.diagonal(moving));
  }
}

}  // namespace starling::descent
