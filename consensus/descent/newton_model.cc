#include "consensus/descent/newton_model.h"

#include <algorithm>

#include "consensus/descent/proximal_step.h"

namespace starling::descent {

namespace {

// Pivots of a Hessian with a diagonal of 1. Rounding alone causes those below kLeastPivot. In the
// basis, directions with an original pivot above kLeastPivot kLeastPivotInBasis become visible.
constexpr double kLeastPivot = 1e-12, kLeastPivotInBasis = 1e-10, kWeakPivot = 1e-9;

// A basis makes the rows dense, and a Hessian three times as expensive.
constexpr Index kMostBasisColumns = 512;

void remove_components(std::vector<Column> vectors, Column& step) {
  for (std::size_t k = 0; k < vectors.size(); ++k) {
    Column& v = vectors[k];
    for (std::size_t j = 0; j < k; ++j) add_multiple(-inner(vectors[j], v), vectors[j], v);
    if (const double length = length_of(v); length > 0) v /= length;
    add_multiple(-inner(v, step), v, step);
  }
}

// Softmax does not change if all classes get the same coefficient for a column without penalty.
Index expected_nullity(const Problem& problem) {
  if (problem.outputs == 1) return 0;
  return problem.l2 > 0 ? 1 : problem.dimension / problem.outputs;
}

}  // namespace

NewtonModel::NewtonModel(const Problem& problem, Fit& fit) : problem_(problem) {
  fit.keep("basis", basis_);
  fit.keep("diagonal", diagonal_);
}

// In the basis, a small diagonal entry is rounding noise that must stay small.
Column NewtonModel::scales_of(const Column& diagonal) const {
  const double most = largest_entry(diagonal), common = most > 0 ? most : 1;
  return diagonal.unaryExpr([&](double entry) {
    return 1 / std::sqrt(entry == 0 || basis_.size() > 0 ? common : std::abs(entry));
  });
}

Column NewtonModel::from_basis(const Column& v) const {
  Column x = v;
  for (Index j = 0; basis_.size() > 0 && j < v.size(); ++j)
    x[j] = inner(basis_.data() + j * v.size(), v.data(), v.size());
  return x;
}

bool NewtonModel::choose_basis(const Iterate& here) {
  const Index d = problem_.dimension;
  if (!problem_.linear || !problem_.smooth() || problem_.outputs > 1 || d > kMostBasisColumns ||
      !std::isfinite(here.value))
    return false;
  const Column diagonal = packed_diagonal(here.hessian, d), scales = scales_of(diagonal);
  Column hessian = here.hessian;
  scale_packed(hessian, scales);
  if (PivotedCholesky(hessian, d, 0, kWeakPivot).rank() == (diagonal.array() > 0).count())
    return false;
  for (double shift = kLeastPivot; shift < 1; shift *= 10) {
    const PivotedCholesky factor(hessian, d, shift, shift / 2);
    if (factor.rank() < d) continue;
    basis_.resize(d * d);
    for (Index k = 0; k < d; ++k)
      basis_(Eigen::seqN(k, d, d)) = scales.cwiseProduct(factor.inverse_root(k));
    diagonal_ = diagonal;
    return true;
  }
  return false;
}

Direction NewtonModel::direction(const Iterate& here) const {
  Direction direction;
  if (!std::isfinite(here.value)) return direction;
  const Index d = problem_.dimension;
  const bool in_basis = basis_.size() > 0;
  const Column diagonal = packed_diagonal(here.hessian, d), scales = scales_of(diagonal);
  const Column downhill = -scales.cwiseProduct(in_basis ? here.basis_gradient : here.gradient);
  const double least = in_basis ? kLeastPivotInBasis : kLeastPivot;
  Column hessian = here.hessian;
  scale_packed(hessian, scales);
  direction.rounding = problem_.rounding(here.x, in_basis ? diagonal_ : diagonal);
  direction.step = scales.cwiseProduct(downhill);  // if no shift helps
  direction.decrement = inner(downhill, downhill);

  for (double shift = 0; shift < 1e30; shift = std::max(10 * shift, 1e-3)) {
    const PivotedCholesky factor(hessian, d, shift, shift > 0 ? shift / 2 : least);
    if (factor.rank() < d && (shift > 0 || factor.least_remainder() < -1e-6)) continue;
    const PivotedCholesky::Solution solution = factor.solve(downhill);
    direction.decrement = inner(downhill, solution.x);
    // A larger residual means that f falls along a direction in which it does not curve.
    const double explained =
        4 * least * std::max({here.size, direction.decrement, direction.rounding});
    if (solution.residual * solution.residual > explained) continue;
    if (!problem_.smooth()) {
      direction.step = proximal_step(problem_, here, hessian, scales, std::max(shift, least));
      direction.decrement = -inner(here.gradient, direction.step) -
                            problem_.penalty_change(here.x, here.x + direction.step);
      break;
    }
    std::vector<Column> flat = factor.null_space();
    for (Column& v : flat) v = from_basis(scales.cwiseProduct(v));
    direction.step = from_basis(scales.cwiseProduct(solution.x));
    remove_components(std::move(flat), direction.step);
    direction.undetermined = std::max<Index>(
        (diagonal.array() != 0).count() - factor.rank() - expected_nullity(problem_), 0);
    break;
  }
  return direction;
}

}  // namespace starling::descent
