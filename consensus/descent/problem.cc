#include "consensus/descent/problem.h"

#include <algorithm>
#include <limits>

#include "consensus/descent/costs.h"
#include "consensus/objectives/rows.h"

namespace starling::descent {

namespace {

// The mean of each column, or of its squares.
Column column_means(const Problem& problem, const starling_data& data, bool squares) {
  const DataRows rows(data);
  Column sums = Column::Zero(static_cast<Index>(rows.columns()));
  const auto add = [&](std::uint64_t j, double a) {
    sums[static_cast<Index>(j)] += squares ? a * a : a;
  };
  constexpr std::uint64_t kAhead = 32;  // entries; the columns of a wide model lie far apart
  for (std::uint64_t k = 0, entries = rows.sparse() ? rows.stored() : 0; k < entries; ++k) {
    __builtin_prefetch(&sums[data.column[std::min(k + kAhead, entries - 1)]]);
    add(data.column[k], data.value[k]);
  }
  for (std::uint64_t row = 0; !rows.sparse() && row < rows.count(); ++row) rows.for_each(row, add);
  return Column::NullaryExpr(problem.columns(), [&](Index j) {
    return sums[problem.column_of(j * problem.outputs)] / static_cast<double>(rows.count());
  });
}

void round_to(Precision precision, Column& x) {
  if (precision == Precision::float32)
    for (double& value : x) value = static_cast<float>(value);
}

// Calls visit(intercept, places) for each output of a linear model. places(first, count) are its
// parameters for these columns. With one output, the compiler knows that they are neighbors.
template <class Visit>
void for_each_output(Index dimension, Index columns, const Visit& visit) {
  const Index outputs = dimension / (columns + 1);
  if (outputs == 1)
    return visit(columns, [](Index first, Index count) { return Eigen::seqN(first, count); });
  for (Index c = 0; c < outputs; ++c)
    visit(columns * outputs + c, [&](Index first, Index count) {
      return Eigen::seqN(first * outputs + c, count, outputs);
    });
}

}  // namespace

void Iterate::keep_in(Fit& fit) {
  fit.keep("x", x);
  fit.keep("gradient", gradient);
  fit.keep("value", value);
  fit.keep("size", size);
  fit.keep("hessian", hessian);
  fit.keep("basis_gradient", basis_gradient);
  fit.keep("sent", sent);
}

// With an intercept, the columns already have a mean square of 1, penalty included.
Column ColumnScales::figures_of(const Problem& problem, const starling_data& data) {
  if (!problem.linear || (problem.intercept && (!data.column || data.shift))) return {};
  if (problem.intercept) return column_means(problem, data, false);
  return (column_means(problem, data, true).array() + problem.l2)
      .sqrt();  // a root needs half the bits
}

ColumnScales ColumnScales::of(const Problem& problem, const Column& figures) {
  ColumnScales scales{Column::Ones(problem.dimension), {}};
  const Index columns = figures.size() - problem.intercept;
  for (Index k = 0; k < columns * problem.outputs; ++k)
    if (const double mean = figures[k / problem.outputs]; mean != 0)
      scales.diagonal[k] = problem.intercept ? std::max(1 - mean * mean, 0.5) : mean * mean;
  if (problem.intercept && figures.size() > 0) scales.means = figures.head(columns);
  if (problem.intercept && problem.l2_factors.size() > 0)
    scales.diagonal += problem.l2 / problem.curvature_beside_l2 * problem.l2_factors;
  return scales;
}

void ColumnScales::solve(double factor, Column& v) const {
  if (means.size() == 0) {
    v = factor * v.cwiseQuotient(diagonal);
    return;
  }
  for_each_output(v.size(), means.size(), [&](Index intercept, const auto& places) {
    const double moved = sum_of_pieces(means.size(), [&](Index first, Index count) {
      const auto at = places(first, count);
      const auto mean = means.segment(first, count);
      const Piece solved = (v(at) - v[intercept] * mean).cwiseQuotient(diagonal(at));
      v(at) = factor * solved;
      return inner(mean, solved);
    });
    v[intercept] = factor * (v[intercept] - moved);
  });
}

double ColumnScales::inverse_square(const Column& v) const {
  if (means.size() == 0) return inner(v, v.cwiseQuotient(diagonal));
  double sum = 0;
  for_each_output(v.size(), means.size(), [&](Index intercept, const auto& places) {
    sum += v[intercept] * v[intercept];
    sum += sum_of_pieces(means.size(), [&](Index first, Index count) {
      const auto at = places(first, count);
      const Piece centered = v(at) - v[intercept] * means.segment(first, count);
      return inner(centered, centered.cwiseQuotient(diagonal(at)));
    });
  });
  return sum;
}

Problem::Problem(const RunParameters& parameters, const starling_data& data, Index size,
                 Precision type, const Column& used)
    : FitSettings(parameters.fit),
      dimension(size),
      full_dimension(size),
      precision(type),
      intercept(linear && data.penalty),
      row_terms(data.offset || data.weight),
      costly_hessian(parameters.constants.size.hessian_work >= std::uint64_t{1} << 30),
      is_small(size < kLeastShortValues && !has_costly_passes(parameters.constants.size)),
      column_l2_factors(linear ? data.penalty : nullptr) {
  constexpr double kFree = std::numeric_limits<double>::infinity();
  if (linear) outputs = dimension / static_cast<Index>(data.columns);
  if (used.size() > 0) {
    dimension = used.size() * outputs;
    affords_hessian = false;  // also if a switch has made it cheaper since
    columns_ = std::make_shared<const std::vector<std::uint32_t>>(used.begin(), used.end());
  }
  has_short_messages =
      linear && dimension >= kLeastShortValues && parameters.matrix.graph.nodes() > 1;
  if (curvature_beside_l2 > 0)
    l2_factors = Column::NullaryExpr(
        dimension, [&](Index k) { return data.penalty ? data.penalty[column_of(k)] : 1; });
  const Nonsmooth& terms = parameters.nonsmooth;
  if (!terms.any()) return;
  l1 = lower = upper = Column::Zero(dimension);
  for (Index k = 0; k < dimension; ++k) {
    const double unit = linear && data.penalty ? std::sqrt(data.penalty[column_of(k)]) : 1;
    l1[k] = terms.l1 * unit;
    lower[k] = unit > 0 ? terms.least(k) / unit : -kFree;
    upper[k] = unit > 0 ? terms.most(k) / unit : kFree;
  }
  round_to(precision, lower);
  round_to(precision, upper);
}

Column Problem::feasible(Column x) const {
  if (!smooth()) x = x.cwiseMax(lower).cwiseMin(upper);
  round_to(precision, x);
  return x;
}

double Problem::penalty(const Column& x) const { return smooth() ? 0 : inner(l1, x.cwiseAbs()); }

double Problem::penalty_change(const Column& from, const Column& to) const {
  return smooth() ? 0 : inner(l1, to.cwiseAbs() - from.cwiseAbs());
}

Column Problem::subgradient(const Column& x, const Column& gradient) const {
  Column shortest = gradient;
  for (Index k = 0; k < l1.size(); ++k) shortest[k] = slope_of(k, x[k], gradient[k]);
  return shortest;
}

double Problem::penalty(const Iterate& here, const Direction& direction) const {
  if (direction.ranges.empty()) return penalty(here.x);
  double sum = 0;
  for (const auto& [k, low, high] : direction.ranges) sum += l1[k] * std::abs(here.x[k]);
  return sum;
}

double Problem::subgradient_length(const Iterate& here, const Direction& direction) const {
  if (smooth()) return length_of(here.gradient);
  if (direction.ranges.empty()) return length_of(subgradient(here.x, here.gradient));
  Column slopes(std::ssize(direction.ranges));
  std::ranges::transform(direction.ranges, slopes.begin(), [&](const Direction::Range& range) {
    return slope_of(range.k, here.x[range.k], here.gradient[range.k]);
  });
  return length_of(slopes);
}

std::pair<double, double> Problem::smooth_range(Index k, double x, double slope) const {
  if (l1[k] == 0) return {lower[k], upper[k]};
  const double side = x != 0 ? x : -slope;
  return {side >= 0 ? std::max(lower[k], 0.0) : lower[k],
          side <= 0 ? std::min(upper[k], 0.0) : upper[k]};
}

double Problem::rounding(const Column& x, const Column& diagonal) const {
  return sum_of_pieces(x.size(), [&](Index first, Index count) {
    const Piece error = 2 * epsilon() * x.segment(first, count);
    return inner(error, diagonal.segment(first, count).cwiseAbs().cwiseProduct(error));
  });
}

}  // namespace starling::descent
