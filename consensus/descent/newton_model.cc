#include "consensus/descent/newton_model.h"

#include <algorithm>
#include <bit>
#include <numbers>
#include <optional>

#include "consensus/descent/class_means.h"
#include "consensus/descent/proximal_step.h"

namespace starling::descent {

namespace {

// Pivots of a Hessian with a diagonal of 1. Rounding alone causes those below kLeastPivot. In the
// basis, directions with an original pivot above kLeastPivot kLeastPivotInBasis become visible.
constexpr double kLeastPivot = 1e-12, kLeastPivotInBasis = 1e-10, kWeakPivot = 1e-9;

// A wide basis mixes the columns whose pivot is below this.
constexpr double kMixedPivot = 1e-6;

// Pivots of the middle of a sandwich, as a share of its median diagonal entry. Smaller ones are
// rounding errors.
constexpr double kLeastMeat = 1e-15;

double typical_entry(Column v) {
  std::ranges::sort(v);
  const auto first = std::ranges::upper_bound(v, 0.0);
  return first == v.end() ? 0 : first[(v.end() - first) / 2];
}

// A classifier that is far worse than guessing is sure of its errors, so its Hessian is almost 0
// and says nothing. The way to x = 0 descends instead. Classes that a view leaves out stay out.
std::optional<Direction> retreat(const Problem& problem, const Iterate& here) {
  const auto bits =
      std::bit_width(static_cast<std::uint64_t>(problem.outputs));  // above log(classes)
  if (!problem.classifies || problem.row_terms || here.value <= 2 * static_cast<double>(bits) ||
      largest_entry(problem.feasible(Column::Zero(problem.dimension))) > 0)
    return std::nullopt;
  Direction direction;
  direction.step = -here.x;
  for (Index k = problem.dimension - problem.outputs; problem.outputs > 1 && k < problem.dimension;
       ++k)
    if (here.gradient[k] == 0 && here.x[k] < 0) direction.step[k] = 0;
  direction.decrement = here.value;
  return direction;
}

}  // namespace

NewtonModel::NewtonModel(const Problem& problem, Fit& fit) : problem_(problem) {
  fit.keep("basis", basis_);
  fit.keep("diagonal", diagonal_);
  index_basis();
}

void NewtonModel::index_basis() {
  const auto columns = static_cast<std::size_t>(problem_.columns());
  if (basis_.size() > 0 && columns > kMostFullBasisColumns) wide_.emplace(basis_.data(), columns);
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
  const Index d = problem_.columns(), outputs = problem_.outputs;
  for (Index c = 0; basis_.size() > 0 && c < outputs; ++c) {
    const Column own = v(Eigen::seqN(c, d, outputs));
    Column combined(d);
    if (wide_) wide_->combine(own.data(), combined.data());
    for (Index j = 0; !wide_ && j < d; ++j) combined[j] = inner(&basis_[j * d], own.data(), d);
    x(Eigen::seqN(c, d, outputs)) = combined;
  }
  return x;
}

// The solution as a step in x, without its parts along the null space. If columns differ much in
// scale, removing these is a long way in the scaled variables, along which rounding errors count.
// So they stay if that way is longer than `flat_range`. Lengths are those that l2 would penalize.
Column NewtonModel::shortest_step(const PivotedCholesky& factor, const Column& scales,
                                  const Column& solution, double flat_range) const {
  const Index d = problem_.dimension;
  std::vector<Column> vectors = factor.null_space();
  if (vectors.empty()) return from_basis(scales.cwiseProduct(solution));
  vectors.push_back(solution);
  const double* const factors = problem_.column_l2_factors;
  const Column units = Column::NullaryExpr(
      d, [&](Index k) { return factors ? std::sqrt(factors[problem_.column_of(k)]) : 1; });
  for (std::size_t k = 0; k < vectors.size(); ++k) {
    Column v(2 * d);  // in these units, then in the scaled variables
    v << units.cwiseProduct(from_basis(scales.cwiseProduct(vectors[k]))), vectors[k];
    for (std::size_t j = 0; j < k; ++j)
      add_multiple(-inner(vectors[j].data(), v.data(), d), vectors[j], v);
    if (k + 1 < vectors.size()) v /= length_of(v.head(d));
    vectors[k] = std::move(v);
  }
  const Column shortest = vectors.back().tail(d);
  const bool is_near = shortest.allFinite() && length_of(shortest - solution) <= flat_range;
  return from_basis(scales.cwiseProduct(is_near ? shortest : solution));
}

bool NewtonModel::choose_basis(const Iterate& here) {
  const Index d = problem_.columns();
  if (basis_.size() > 0 || !problem_.linear || !problem_.smooth() || !std::isfinite(here.value) ||
      retreat(problem_, here))
    return false;
  Column hessian = column_hessian(problem_, here.hessian);
  const bool wide = static_cast<std::size_t>(d) > kMostFullBasisColumns;
  const Column diagonal = packed_diagonal(hessian, d);
  Column scales = scales_of(diagonal);
  if (wide && problem_.intercept) scales[d - 1] *= 2;  // the first pivot, so it stays plain
  scale_packed(hessian, scales);
  if (PivotedCholesky(hessian, d, 0, kWeakPivot).rank() == (diagonal.array() > 0).count())
    return false;
  for (double shift = kLeastPivot; shift < 1; shift *= 10) {
    const PivotedCholesky factor(hessian, d, shift, shift / 2);
    if (factor.rank() < d) continue;
    basis_.resize(d * d);
    for (Index k = 0; k < d; ++k) {
      const Index j = wide ? factor.pivot_column(k) : k;
      const bool plain = wide && factor.pivot(k) >= kMixedPivot;
      const Column column = plain ? Column(Column::Unit(d, j)) : factor.inverse_root(k);
      basis_(Eigen::seqN(j, d, d)) = scales.cwiseProduct(column);
    }
    index_basis();
    diagonal_ = packed_diagonal(here.hessian, problem_.dimension);
    return true;
  }
  return false;
}

bool NewtonModel::may_update() const {
  return problem_.costly_hessian && problem_.classifies && problem_.outputs == 1 &&
         problem_.smooth() && basis_.size() == 0;
}

// The weights of all rows change together, so other directions partly follow that of the step.
void NewtonModel::update(Column& hessian, const Column& s, const Column& y) {
  const Column hs = packed_product(hessian, s);
  const double assumed = inner(s, hs), found = inner(s, y);
  if (!(assumed > 0 && found > 0.1 * assumed && found < 10 * assumed)) return;
  const double scale = std::sqrt(found / assumed);
  for (Index i = 0; i < s.size(); ++i) {
    auto row = hessian.segment(packed_size(i), i + 1);
    row = scale * (row - hs[i] / assumed * hs.head(i + 1)) + y[i] / found * y.head(i + 1);
  }
}

Direction NewtonModel::direction(const Iterate& here) const {
  Direction direction;
  if (!std::isfinite(here.value)) return direction;
  if (auto back = retreat(problem_, here)) return *back;
  const Index d = problem_.dimension;
  const bool in_basis = basis_.size() > 0;
  Column hessian = here.hessian;
  stiffen_class_means(problem_, hessian);
  const Column diagonal = packed_diagonal(here.hessian, d),
               scales = scales_of(packed_diagonal(hessian, d));
  const Column downhill = -scales.cwiseProduct(in_basis ? here.basis_gradient : here.gradient);
  const double least = in_basis ? kLeastPivotInBasis : kLeastPivot;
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
    direction.is_damped = shift > 0;
    direction.is_sound = shift == 0 && factor.rank() >= (diagonal.array() != 0).count();
    if (!problem_.smooth()) {
      direction.step = proximal_step(problem_, here, hessian, scales, std::max(shift, least / 100));
      direction.decrement = -inner(here.gradient, direction.step) -
                            problem_.penalty_change(here.x, here.x + direction.step);
      break;
    }
    direction.step =
        shortest_step(factor, scales, solution.x, std::sqrt(1e-4 * direction.decrement / least));
    set_class_means(problem_, here, direction);
    direction.undetermined = std::max<Index>((diagonal.array() != 0).count() - factor.rank(), 0);
    break;
  }
  return direction;
}

void NewtonModel::invert(const Iterate& here, Column meat, Findings& found) const {
  const Index d = problem_.dimension;
  const bool in_basis = basis_.size() > 0;
  Column hessian = here.hessian;
  stiffen_class_means(problem_, hessian);
  const Column scales = scales_of(packed_diagonal(hessian, d));
  scale_packed(hessian, scales);
  const PivotedCholesky factor(hessian, d, 0, in_basis ? kLeastPivotInBasis : kLeastPivot);
  const Column slope = scales.cwiseProduct(in_basis ? here.basis_gradient : here.gradient);
  found.value = here.value;
  found.diagonal = in_basis ? diagonal_ : packed_diagonal(here.hessian, d);
  found.decrement =
      inner(slope, factor.solve(slope).x) - 100 * problem_.rounding(here.x, found.diagonal);
  found.rank = static_cast<std::size_t>(factor.rank());
  for (Index k = 0; meat.size() == 0 && k < factor.rank(); ++k)
    found.roots.push_back(from_basis(scales.cwiseProduct(factor.inverse_root(k))));
  if (meat.size() > 0) {
    scale_packed(meat, scales);
    const PivotedCholesky squares(meat, d, 0, kLeastMeat * typical_entry(packed_diagonal(meat, d)));
    for (Index k = 0; k < squares.rank(); ++k)
      found.roots.push_back(from_basis(scales.cwiseProduct(factor.solve(squares.root(k)).x)));
  }
  for (const Column& v : factor.null_space())
    found.flat.push_back(from_basis(scales.cwiseProduct(v)));
}

// Uses a power of two, because std::log may round differently on other processors.
bool match_mean_count(const Problem& problem, Iterate& here) {
  if (!problem.counts || !problem.intercept || !std::isfinite(here.value)) return false;
  const Index last = problem.dimension - 1;
  // The mean of the labels over that of the predictions, as the loss weighs them.
  const double newton = here.gradient[last] / here.hessian[packed_at(last, last)];
  const double power = problem.loss.shape;
  const double ratio = (1 - (2 - power) * newton) / (1 + (power - 1) * newton);
  if (!std::isfinite(ratio) || ratio < 1e-13 || (ratio > 0.25 && ratio < 4)) return false;
  here.x[last] += (std::ilogb(ratio) + 1) * std::numbers::ln2;
  here.x = problem.feasible(here.x);
  return true;
}

}  // namespace starling::descent
