#include "consensus/studies/descent/leverage.h"

#include <map>
#include <numeric>

#include "consensus/descent/cholesky.h"
#include "consensus/objectives/row_basis.h"
#include "consensus/studies/descent/sandwich.h"
#include "consensus/studies/objectives/hazards.h"

namespace starling::descent {

namespace {

// The rows in the coordinates in which the Hessian of f is the identity. Each gives some vectors z,
// and the sum of their z z^T is its part of that Hessian.
class WhiteRows {
 public:
  // share  of one row in f
  WhiteRows(const Problem& problem, const DataRows& rows, const Column& x,
            const std::vector<Column>& roots, double share)
      : problem_(problem),
        rows_(rows),
        dense_(rows, nullptr),
        share_(share),
        rank_(std::ssize(roots)),
        by_parameter_(problem.dimension * rank_),
        scores_(rows.scores(x.data(), static_cast<std::size_t>(problem.outputs))),
        vectors_(static_cast<std::size_t>(problem.outputs), Column(rank_)) {
    for (Index k = 0; k < rank_; ++k)
      by_parameter_(Eigen::seqN(k, problem.dimension, rank_)) = roots[static_cast<std::size_t>(k)];
    if (problem.survival) center_strata();
  }

  // Valid until the next call.
  const std::vector<Column>& of(std::uint64_t row) {
    project(row);
    if (problem_.survival) {
      vectors_[0] -= strata_.at(stratum_of(row)).mean;
      vectors_[0] *= std::sqrt(share_ * std::max(expected_[row], 0.0));
    } else if (problem_.outputs == 1) {
      double z = scores_[row], second = 0;
      weighted_derivatives(problem_.loss, rows_.label(row), rows_.offset(row), rows_.weight(row),
                           &z, &second);
      vectors_[0] *= std::sqrt(share_ * second);
    } else {
      center_classes(row);
    }
    return vectors_;
  }

 private:
  struct Stratum {
    double events = 0;
    Column mean;
  };

  double stratum_of(std::uint64_t row) const {
    return rows_.data().stratum ? rows_.data().stratum[row] : 0;
  }

  void project(std::uint64_t row) {
    const double* const values = dense_.at(row);
    for (Index c = 0; c < problem_.outputs; ++c) {
      Column& z = vectors_[static_cast<std::size_t>(c)];
      z.setZero();
      for (Index j = 0; j < problem_.columns(); ++j)
        if (values[j] != 0)
          add_multiple(values[j], &by_parameter_[(j * problem_.outputs + c) * rank_], rank_,
                       z.data());
    }
  }

  void center_strata() {
    expected_ = Hazards(rows_, RiskSets(rows_), scores_).expected_events(rows_.count());
    for (std::uint64_t row = 0; row < rows_.count(); ++row) {
      Stratum& stratum = strata_[stratum_of(row)];
      if (stratum.mean.size() == 0) stratum.mean = Column::Zero(rank_);
      if (!(expected_[row] > 0)) continue;
      project(row);
      stratum.events += expected_[row];
      stratum.mean += expected_[row] / stratum.events * (vectors_[0] - stratum.mean);
    }
  }

  void center_classes(std::uint64_t row) {
    const std::size_t classes = vectors_.size();
    std::vector<double> chances(&scores_[row * classes], &scores_[row * classes] + classes);
    loss_derivatives(problem_.loss, rows_.label(row), classes, chances.data(), nullptr, 1);
    chances[static_cast<std::size_t>(rows_.label(row))] += 1;
    Column mean = Column::Zero(rank_);
    for (std::size_t c = 0; c < classes; ++c) add_multiple(chances[c], vectors_[c], mean);
    for (std::size_t c = 0; c < classes; ++c)
      vectors_[c] =
          std::sqrt(share_ * rows_.weight(row) * std::max(chances[c], 0.0)) * (vectors_[c] - mean);
  }

  const Problem& problem_;
  const DataRows& rows_;
  DenseRows dense_;
  const double share_;
  const Index rank_;
  Column by_parameter_;  // the roots side by side, row by row
  const std::vector<double> scores_;
  std::vector<Column> vectors_;
  std::vector<double> expected_;  // events of each row of a Cox model
  std::map<double, Stratum> strata_;
};

// Adds the square of the Hessian of these rows.
void add_squared_hessian(WhiteRows& white, std::span<const std::uint64_t> cluster, Index rank,
                         Column& packed) {
  // All clusters with less leverage together take at most this share of any variance.
  constexpr double kLittleLeverage = 0.01;
  double leverage = 0;
  for (const std::uint64_t row : cluster)
    for (const Column& z : white.of(row)) leverage += inner(z, z);
  if (leverage < kLittleLeverage) return;
  Column hessian = Column::Zero(rank * rank);
  for (const std::uint64_t row : cluster)
    for (const Column& z : white.of(row))
      for (Index i = 0; i < rank; ++i) add_multiple(z[i], z.data(), rank, &hessian[i * rank]);
  for (const std::uint64_t row : cluster)
    for (const Column& z : white.of(row))
      for (Index i = 0; i < rank; ++i)
        add_multiple(inner(&hessian[i * rank], z.data(), rank), z.data(), i + 1,
                     &packed[packed_size(i)]);
}

Column own_lost_variance(const Problem& problem, const DataRows& rows, const Column& x,
                         const std::vector<Column>& roots, double share) {
  const std::vector<std::uint64_t> numbers = cluster_numbers(rows);
  std::vector<std::uint64_t> order(rows.count());
  std::iota(order.begin(), order.end(), std::uint64_t{0});
  std::ranges::stable_sort(order, {}, [&](std::uint64_t row) { return numbers[row]; });
  WhiteRows white(problem, rows, x, roots, share);
  Column packed = Column::Zero(packed_size(std::ssize(roots)));
  for (std::size_t first = 0, end = 0; first < order.size(); first = end) {
    while (end < order.size() && numbers[order[end]] == numbers[order[first]]) ++end;
    add_squared_hessian(white, std::span(order).subspan(first, end - first), std::ssize(roots),
                        packed);
  }
  return packed;
}

Column own_hessian(const Problem& problem, const DataRows& rows, const Column& x,
                   const std::vector<Column>& roots, double share) {
  WhiteRows white(problem, rows, x, roots, share);
  Column packed = Column::Zero(packed_size(std::ssize(roots)));
  for (std::uint64_t row = 0; row < rows.count(); ++row)
    for (const Column& z : white.of(row))
      for (Index i = 0; i < z.size(); ++i)
        add_multiple(z[i], z.data(), i + 1, &packed[packed_size(i)]);
  return packed;
}

// The sum of a matrix in the coordinates of the roots, as such a list in x: for the matrix itself,
// or for its inverse. A sum that is not finite counts as the identity.
template <class Real>
Task<std::vector<Column>> roots_of_sum(Context<Real>& self, Column packed,
                                       const std::vector<Column>& roots, bool inverts) {
  constexpr double kLeastShare = 1e-6;  // of a variance
  Summand matrix;
  matrix.values = std::move(packed);
  const std::vector<Summand*> parts(1, &matrix);
  const SumOutcome outcome = co_await exact_sum(self, parts);
  if (!outcome.finite) co_return roots;
  const PivotedCholesky factor(matrix.values, std::ssize(roots), 0, kLeastShare);
  std::vector<Column> in_x;
  for (Index k = 0; k < factor.rank(); ++k) {
    const Column white = inverts ? factor.inverse_root(k) : factor.root(k);
    Column& root = in_x.emplace_back(Column::Zero(roots[0].size()));
    for (std::size_t j = 0; j < roots.size(); ++j)
      add_multiple(white[static_cast<Index>(j)], roots[j], root);
  }
  co_return std::move(in_x);
}

}  // namespace

template <class Real>
Task<std::vector<Column>> sum_lost_variance(Context<Real>& self, const Problem& problem,
                                            const Column& x, std::vector<Column>& roots) {
  const starling_data data = self.data();
  const DataRows rows(&data, "robust errors");
  const double share = self.share(self.rank()) / static_cast<double>(rows.count());
  if (problem.survival)
    roots = co_await roots_of_sum(self, own_hessian(problem, rows, x, roots, share), roots, true);
  if (roots.empty()) co_return roots;
  co_return co_await roots_of_sum(self, own_lost_variance(problem, rows, x, roots, share), roots,
                                  false);
}

template Task<std::vector<Column>> sum_lost_variance(Context<float>&, const Problem&, const Column&,
                                                     std::vector<Column>&);
template Task<std::vector<Column>> sum_lost_variance(Context<double>&, const Problem&,
                                                     const Column&, std::vector<Column>&);

}  // namespace starling::descent
