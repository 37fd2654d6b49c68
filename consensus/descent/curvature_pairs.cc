#include "consensus/descent/curvature_pairs.h"

#include <algorithm>
#include <string>

namespace starling::descent {

CurvaturePairs::CurvaturePairs(const Problem& problem, Fit& fit)
    : problem_(problem), pairs_(capacity(static_cast<std::uint64_t>(problem.dimension))) {
  fit.keep("scales.diagonal", scales_.diagonal);
  fit.keep("scales.means", scales_.means);
  fit.keep("factor", factor_);
  fit.keep("least_curvature", least_curvature_);
  for (std::size_t k = 0; k < pairs_.size(); ++k) {
    fit.keep("s." + std::to_string(k), pairs_[k].s);
    fit.keep("y." + std::to_string(k), pairs_[k].y);
    pairs_[k].product = inner(pairs_[k].s, pairs_[k].y);
  }
}

std::size_t CurvaturePairs::capacity(std::uint64_t dimension) {
  return std::clamp<std::uint64_t>(
      (1 << 30) / (2 * sizeof(double)) / std::max<std::uint64_t>(dimension, 1), 5, 30);
}

void CurvaturePairs::clear() { std::ranges::fill(pairs_, Pair()); }

void CurvaturePairs::restart_in(const Column& units) {
  clear();
  scales_.diagonal = units.cwiseAbs2().cwiseInverse();
}

void CurvaturePairs::add(Column s, Column y) {
  const double product = inner(s, y);
  if (!std::isnormal(product) || product < 0) return;
  factor_ = product / inner(y, scales_.solve(y));
  least_curvature_ =
      std::min(least_curvature_, product / inner(s, scales_.diagonal.cwiseProduct(s)));
  std::shift_right(pairs_.begin(), pairs_.end(), 1);
  pairs_.front() = {std::move(s), std::move(y), product};
}

template <class Guess>
Column CurvaturePairs::two_loops(const std::vector<Pair>& pairs, const Guess& guess, Column q) {
  std::vector<double> alpha;
  for (const Pair& pair : pairs) {
    if (pair.s.size() == 0) break;
    alpha.push_back(inner(pair.s, q) / pair.product);
    add_multiple(-alpha.back(), pair.y, q);
  }
  q = guess(std::move(q));
  for (std::size_t k = alpha.size(); k-- > 0;)
    add_multiple(alpha[k] - inner(pairs[k].y, q) / pairs[k].product, pairs[k].s, q);
  return q;
}

void CurvaturePairs::step_within_ranges(const Column& x, const Column& slope, double factor,
                                        Direction& direction) const {
  direction.step = -factor * slope.cwiseQuotient(scales_.diagonal);
  direction.lower = direction.upper = x;
  std::vector<Index> free;
  for (Index k = 0; k < x.size(); ++k) {
    const auto [low, high] = problem_.smooth_range(k, x[k], slope[k]);
    direction.lower[k] = low;
    direction.upper[k] = high;
    if (const double to = x[k] + direction.step[k]; low < to && to < high) free.push_back(k);
  }
  // A pair in which other coordinates have moved much says little about the free ones.
  std::vector<Pair> reduced;
  for (const Pair& pair : pairs_) {
    if (pair.s.size() == 0) break;
    Pair part{pair.s(free), pair.y(free)};
    part.product = inner(part.s, part.y);
    if (part.product > 0.1 * pair.product) reduced.push_back(std::move(part));
  }
  if (reduced.empty()) return;
  const Column diagonal = scales_.diagonal(free), &y = reduced.front().y;
  const double own = reduced.front().product / inner(y, y.cwiseQuotient(diagonal));
  const auto guess = [&](const Column& v) -> Column { return own * v.cwiseQuotient(diagonal); };
  direction.step(free) = -two_loops(reduced, guess, slope(free));
}

Direction CurvaturePairs::direction(const Iterate& here) const {
  Direction direction;
  if (!std::isfinite(here.value)) return direction;
  const Column slope = problem_.subgradient(here.x, here.gradient);
  direction.scaled = !empty() || problem_.linear;
  double factor = empty() ? 1 : factor_;
  if (!direction.scaled && largest_entry(slope) > 0)
    factor = 1 / length_of(slope.cwiseQuotient(scales_.diagonal.cwiseSqrt()));
  const auto guess = [&](Column v) -> Column { return factor * scales_.solve(std::move(v)); };
  if (problem_.smooth())
    direction.step = -two_loops(pairs_, guess, slope);
  else
    step_within_ranges(here.x, slope, factor, direction);
  direction.decrement = -inner(slope, direction.step);
  if (problem_.linear) direction.rounding = problem_.rounding(here.x, scales_.diagonal);
  direction.ill_conditioned = problem_.linear && least_curvature_ < 1e-7;
  return direction;
}

}  // namespace starling::descent
