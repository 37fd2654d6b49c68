#include "consensus/descent/preconditioner.h"

#include "consensus/descent/exact_sum.h"
#include "consensus/objectives/sampled_hessian.h"

namespace starling::descent {

namespace {

template <class Number>
Column as_column(const std::vector<Number>& values) {
  return Eigen::Map<const Eigen::VectorX<Number>>(values.data(), std::ssize(values))
      .template cast<double>();
}

}  // namespace

Preconditioner::Preconditioner(const Problem& problem, const starling_data& data, Fit& fit)
    : problem_(problem), penalty_(data.penalty), d_(problem.columns()), outputs_(problem.outputs) {
  fit.keep("guess.units", units_);
  fit.keep("guess.matrices", matrices_);
  fit.keep("guess.products", products_);
  if (problem.l2_factors.size() > 0) fit.keep("guess.l2", l2_);
  const double growth = problem.l2 - std::exchange(l2_, problem.l2);  // on a path of penalties
  for (Index k = 0; growth != 0 && matrices_.size() > 0 && k < outputs_ * d_; ++k)
    matrices_[k / d_ * packed_size(d_) + packed_at(k % d_, k % d_)] +=
        growth * problem.l2_factors[k % d_ * outputs_] * units_[k] * units_[k];
  if (units_.size() == problem.dimension) find_factors();
}

double Preconditioner::ridge(Index column) const {
  return problem_.l2 * (penalty_ ? penalty_[column] : 1);
}

// The shift covers what the sum has rounded away.
void Preconditioner::find_factors() {
  constexpr double kLeastShift = 1e-6, kGrowth = 10;
  factors_.clear();
  low_ranks_.clear();
  for (Index c = 0, size = products_.size() / outputs_; size > 0 && c < outputs_; ++c)
    low_ranks_.emplace_back(products_.segment(c * size, size),
                            Column::NullaryExpr(d_, [&](Index j) {
                              return ridge(j) * units_[c * d_ + j] * units_[c * d_ + j];
                            }));
  const Index size = packed_size(d_);
  for (double shift = kLeastShift; std::ssize(factors_) < matrices_.size() / size;) {
    PivotedCholesky factor(matrices_.segment(std::ssize(factors_) * size, size), d_, shift,
                           shift / 2);
    if (factor.rank() == d_)
      factors_.push_back(std::move(factor));
    else if ((shift *= kGrowth) > 1)
      return factors_.clear();
  }
}

template <class Real>
Task<bool> Preconditioner::renew(Context<Real>& self, PreconditionerPlan plan,
                                 const ColumnScales& scales, const Column& x) {
  constexpr double kExponentOfUnits = 3, kExponentOfProducts = 8;
  const DataRows rows(self.data());
  const double share = self.share(self.rank()), count = static_cast<double>(rows.count());
  const SampledHessians own(rows, problem_.loss, problem_.l2, x.data(),
                            plan.sampled_rows(count, share), self.cell_limits().has_cells);
  const bool is_whole = plan.is_whole();
  const Index d = d_, size = is_whole ? packed_size(d) : d * static_cast<Index>(plan.rank());
  const Column scale =
      Column::NullaryExpr(outputs_ * d, [&](Index k) { return scales.diagonal[k % d * outputs_]; });
  Summand diagonal{Column(outputs_ * d), kExponentOfUnits};
  Summand rest{Column(outputs_ * size), is_whole ? kExponentOfUnits : kExponentOfProducts, 2};
  for (Index c = 0; c < outputs_; ++c) {
    const auto output = static_cast<std::size_t>(c);
    auto matrix = rest.values.segment(c * size, size);
    if (rows.sparse()) matrix = packed_from(as_column(own.of_sparse_rows(output)), d);
    diagonal.values.segment(c * d, d) =
        rows.sparse() ? packed_diagonal(matrix, d)
                      : Column(as_column(own.diagonal(output)) +
                               Column::NullaryExpr(d, [&](Index j) { return ridge(j); }));
  }
  diagonal.values = share * diagonal.values.cwiseQuotient(scale);
  std::vector<Summand*> parts(1, &diagonal);
  SumOutcome outcome = co_await exact_sum(self, parts);
  if (!outcome.finite) co_return false;

  Column units = diagonal.values.cwiseProduct(scale).unaryExpr(
      [](double entry) { return entry > 0 ? 1 / std::sqrt(entry) : 1; });
  const std::vector<float> probes = LowRank::probes(d, is_whole ? 0 : size / d);
  for (Index c = 0; c < outputs_; ++c) {
    auto matrix = rest.values.segment(c * size, size);
    const auto output = static_cast<std::size_t>(c);
    if (rows.sparse())
      scale_packed(matrix, units.segment(c * d, d));
    else if (is_whole)
      matrix = as_column(own.packed(output, &units[c * d]));
    else
      matrix = as_column(own.times(output, &units[c * d], probes));
  }
  rest.values *= share;
  parts[0] = &rest;
  outcome = co_await exact_sum(self, parts);
  if (!outcome.finite) co_return false;

  for (Index k = 0; is_whole && k < outputs_ * d; ++k)  // also of an empty column
    rest.values[k / d * size + packed_at(k % d, k % d)] = 1;
  units_ = std::move(units);
  (is_whole ? products_ : matrices_).resize(0);
  (is_whole ? matrices_ : products_) = std::move(rest.values);
  find_factors();
  co_return true;
}

bool Preconditioner::needs_all_bits() const {
  constexpr double kLeastPivot = 1e-3;  // as in a LowRank
  return std::ranges::any_of(
      factors_, [&](const PivotedCholesky& factor) { return factor.pivot(d_ - 1) < kLeastPivot; });
}

// Subtracts the mean over the classes of each column, and returns these means.
Column Preconditioner::take_class_means(Column& v) const {
  Column means = Column::Zero(d_);
  for (Index j = 0; outputs_ > 1 && j < d_; ++j) {
    for (Index c = 0; c < outputs_; ++c)
      means[j] += v[j * outputs_ + c] / static_cast<double>(outputs_);
    v.segment(j * outputs_, outputs_).array() -= means[j];
  }
  return means;
}

// The class means, which a start may have, move by the scaled columns alone.
void Preconditioner::solve(double factor, Column& v) const {
  const Column means = take_class_means(v);
  for (Index c = 0; c < outputs_; ++c) {
    const auto output = static_cast<std::size_t>(c);
    const auto units = units_.segment(c * d_, d_);
    auto own = v(Eigen::seqN(c, d_, outputs_));
    const Column b = own.cwiseProduct(units);
    own = units.cwiseProduct(factors_.empty() ? low_ranks_[output].solve(b)
                                              : factors_[output].solve(b).x);
  }
  take_class_means(v);
  for (Index k = 0; k < v.size(); ++k) v[k] = factor * (v[k] + means[k / outputs_]);
}

template Task<bool> Preconditioner::renew(Context<float>&, PreconditionerPlan, const ColumnScales&,
                                          const Column&);
template Task<bool> Preconditioner::renew(Context<double>&, PreconditionerPlan, const ColumnScales&,
                                          const Column&);

}  // namespace starling::descent
