#include "consensus/descent/conjugate_steps.h"

#include <algorithm>
#include <cmath>

namespace starling::descent {

ConjugateSteps::ConjugateSteps(const Problem& problem, const Iterate& here,
                               const ColumnScales& scales)
    : problem_(problem),
      here_(here),
      scales_(scales),
      step_(Column::Zero(problem.dimension)),
      gradient_(here.gradient) {
  constexpr double kLeastPivot = 1e-12;
  update_residual();
  if (here.hessian.size() == 0) return;
  for (Index k = 0; k < problem.dimension; ++k)
    if (!is_held(k)) factored_.push_back(k);
  const Index size = std::ssize(factored_);
  Column block(packed_size(size));
  for (std::size_t i = 0, at = 0; i < factored_.size(); ++i)
    for (std::size_t j = 0; j <= i; ++j)
      block[static_cast<Index>(at++)] = here.hessian[packed_at(factored_[i], factored_[j])];
  units_ = scales.diagonal(factored_).cwiseSqrt().cwiseInverse();
  scale_packed(block, units_);
  if (size > 0) factor_.emplace(block, size, 0, kLeastPivot);
}

// In steps instead of points, because x + step would round a short step away.
std::pair<double, double> ConjugateSteps::range_of(Index k, double way) const {
  const double x = here_.x[k], low = problem_.lower[k] - x, high = problem_.upper[k] - x;
  if (problem_.l1[k] == 0) return {low, high};
  const bool is_positive = step_[k] != -x ? step_[k] > -x : way > 0;
  return is_positive ? std::pair(std::max(low, -x), high) : std::pair(low, std::min(high, -x));
}

bool ConjugateSteps::is_held(Index k) const {
  if (problem_.smooth()) return false;
  const auto [low, high] = range_of(k, 1);
  return step_[k] <= low || step_[k] >= high;
}

void ConjugateSteps::update_residual() {
  constexpr double kNearlySolved = 1e-2;
  residual_ = gradient_;
  Index free = problem_.dimension;
  double of_free = 0, of_held = 0;
  for (Index k = 0; k < problem_.l1.size(); ++k) {
    const double zero = -here_.x[k], l1 = problem_.l1[k];
    const double right = gradient_[k] + (step_[k] < zero ? -l1 : l1);
    const double left = gradient_[k] + (step_[k] > zero ? l1 : -l1);
    residual_[k] = left > 0 && step_[k] > problem_.lower[k] + zero    ? left
                   : right < 0 && step_[k] < problem_.upper[k] + zero ? right
                                                                      : 0;
    (is_held(k) ? of_held : of_free) += residual_[k] * residual_[k] / scales_.diagonal[k];
    if (is_held(k)) --free;
  }
  const bool spans_free = std::ssize(secants_) >= free;
  releases_ = of_held > 0 && (spans_free || of_free <= kNearlySolved * of_held);
  is_complete_ = spans_free && !releases_;
}

// The factor leaves out where the Hessian has no digits. A large weight there would blow up the
// rounding errors of collinear columns, so those directions only get a share of the diagonal.
Column ConjugateSteps::next_direction() const {
  constexpr double kShareOfDiagonal = 1e-3;
  Column direction = -residual_;
  for (Index k = 0; k < problem_.l1.size(); ++k)
    if (is_held(k) != releases_) direction[k] = 0;
  if (factor_ && !releases_) {
    const Column solved = factor_->solve(units_.cwiseProduct(direction(factored_))).x;
    direction = kShareOfDiagonal * direction.cwiseQuotient(scales_.diagonal);
    direction(factored_) += units_.cwiseProduct(solved);
  } else if (problem_.smooth()) {
    scales_.solve(1, direction);
  } else {
    direction.array() /= scales_.diagonal.array();
  }
  for (Index k = 0; k < problem_.l1.size() && !releases_; ++k)
    if (is_held(k)) direction[k] = 0;
  for (const Secant& kept : secants_) add_multiple(-inner(kept.y, direction), kept.s, direction);
  return direction;
}

void ConjugateSteps::separate(Secant& secant) const {
  for (const Secant& kept : secants_) {
    const double along = inner(kept.s, secant.y);
    add_multiple(-along, kept.s, secant.s);
    add_multiple(-along, kept.y, secant.y);
  }
}

bool ConjugateSteps::advance(Secant secant, bool is_measured) {
  constexpr Index kKeptValues = 1 << 23, kLeastKept = 2;
  if (slope(secant.s) > 0) secant = {-secant.s, -secant.y};
  const double fall = -slope(secant.s), energy = secant.energy();
  const double best = energy > 0 ? fall / energy : INFINITY;
  double length = is_measured && energy > 0 ? best : std::min(best, 1.0), edge = 0;
  Index blocking = -1;
  for (Index k = 0; k < problem_.l1.size(); ++k) {
    const auto [low, high] = range_of(k, secant.s[k]);
    const double end = secant.s[k] > 0 ? high : low;
    if (secant.s[k] == 0 || (end - step_[k]) / secant.s[k] > length) continue;
    length = std::max((end - step_[k]) / secant.s[k], 0.0);
    edge = end;
    blocking = k;
  }
  gain_ += length * (fall - length * energy / 2);
  add_multiple(length, secant.s, step_);
  add_multiple(length, secant.y, gradient_);
  if (blocking >= 0) {
    step_[blocking] = edge;
    secants_.clear();  // they move that coordinate
  } else if (length == best) {
    if (std::ssize(secants_) >= std::max(kKeptValues / 2 / problem_.dimension, kLeastKept))
      secants_.pop_front();
    secants_.push_back({secant.s / std::sqrt(energy), secant.y / std::sqrt(energy)});
  }
  update_residual();
  return blocking >= 0 || length == best;
}

}  // namespace starling::descent
