#include "consensus/descent/problem.h"

#include <algorithm>
#include <limits>

namespace starling::descent {

namespace {

void round_to(Precision precision, Column& x) {
  if (precision == Precision::float32)
    for (double& value : x) value = static_cast<float>(value);
}

}  // namespace

void Iterate::keep_in(Fit& fit) {
  fit.keep("x", x);
  fit.keep("gradient", gradient);
  fit.keep("value", value);
  fit.keep("size", size);
  fit.keep("hessian", hessian);
  fit.keep("basis_gradient", basis_gradient);
}

Column Direction::from(const Column& x, double length) const {
  if (lower.size() == 0) return x + length * step;
  return (x + length * step).cwiseMax(lower).cwiseMin(upper);
}

Column ColumnScales::solve(Column v) const {
  if (means.size() == 0) return v.cwiseQuotient(diagonal);
  const Index outputs = v.size() / (means.size() + 1), intercepts = v.size() - outputs;
  for (Index c = 0; c < outputs; ++c) {
    const auto places = Eigen::seqN(c, means.size(), outputs);
    const Column centered = (v(places) - v[intercepts + c] * means).cwiseQuotient(diagonal(places));
    v(places) = centered;
    v[intercepts + c] -= inner(means, centered);
  }
  return v;
}

Problem::Problem(const RunParameters& parameters, const starling_data& data, Index size,
                 Precision type)
    : FitSettings(parameters.fit),
      dimension(size),
      precision(type),
      intercept(linear && data.penalty),
      row_terms(data.offset || data.weight),
      costly_hessian(parameters.constants.size.hessian_work >= std::uint64_t{1} << 30) {
  constexpr double kFree = std::numeric_limits<double>::infinity();
  if (linear) outputs = dimension / static_cast<Index>(data.columns);
  const Nonsmooth& terms = parameters.nonsmooth;
  if (!terms.any()) return;
  l1 = lower = upper = Column::Zero(dimension);
  for (Index k = 0; k < dimension; ++k) {
    const double unit = linear && data.penalty ? std::sqrt(data.penalty[k / outputs]) : 1;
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

Column Problem::subgradient(const Column& x, const Column& gradient) const {
  Column shortest = gradient;
  for (Index k = 0; k < l1.size(); ++k) {
    const double right = gradient[k] + (x[k] < 0 ? -l1[k] : l1[k]);
    const double left = gradient[k] + (x[k] > 0 ? l1[k] : -l1[k]);
    shortest[k] = 0;
    if (right < 0 && x[k] < upper[k]) shortest[k] = right;
    if (left > 0 && x[k] > lower[k]) shortest[k] = left;
  }
  return shortest;
}

std::pair<double, double> Problem::smooth_range(Index k, double x, double slope) const {
  if (l1[k] == 0) return {lower[k], upper[k]};
  const double side = x != 0 ? x : -slope;
  return {side >= 0 ? std::max(lower[k], 0.0) : lower[k],
          side <= 0 ? std::min(upper[k], 0.0) : upper[k]};
}

double Problem::rounding(const Column& x, const Column& diagonal) const {
  const Column error = 2 * epsilon() * x;
  return inner(error, diagonal.cwiseAbs().cwiseProduct(error));
}

}  // namespace starling::descent
