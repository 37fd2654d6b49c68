#include "consensus/objectives/matrix_factorization.h"

#include <Eigen/QR>
#include <algorithm>
#include <cmath>
#include <limits>

#include "consensus/objectives/builtin.h"
#include "topology/random.h"

namespace starling::objectives {
namespace {

constexpr std::uint64_t kMostRank = 1000;

// Low-rank factorization of a sparse matrix. Row u belongs to a user; its nonzero entries r_uj are
// the known ratings of the items j.
//
//   f_i(V) = 1/m sum_u min_a [1/2 sum_j (a . v_j - r_uj)^2 + l2/2 |a|^2] + l2/2 |V|^2
//   grad along v_j = 1/m sum_{u rated j} (a_u . v_j - r_uj) a_u + l2 v_j
//
// The nodes mix only the factors V of the items. The factors a_u of a user never leave the node.
// Each gradient computes them as the minimizer of smallest norm (variable projection), so V has no
// gradient through them.
//
// Shapes    x: V, columns x rank, row by row. It starts as N(0, 1 / rank).
// Cost      Per gradient and user, one QR decomposition of (ratings of the user) x rank.
// Constants L = infinity, because f is not convex.
// Source    [GolubPereyra1973]; private user factors: [AmmadUdDinEtAl2019].
class MatrixFactorization final : public RowObjective {
 public:
  static constexpr ObjectiveEntry kEntry{
      .name = "matrix_factorization",
      .summary = "low-rank factors of sparse rows; the factors of a row stay private",
      .data = DataUse::rows,
      .keys = "l2 rank seed"};

  explicit MatrixFactorization(const starling_objective_request& request)
      : RowObjective(request, kEntry),
        rank_(keys_.integer("rank", 8, 1, kMostRank)),
        seed_(keys_.integer("seed", 1, 0, std::numeric_limits<std::uint64_t>::max())) {
    if (rows_.columns() > kMaxDimension / rank_)
      throw ObjectiveError("objective.rank = " + std::to_string(rank_) + ": with " +
                           std::to_string(rows_.columns()) +
                           " columns, x would exceed the limit of 2^32 values");
  }

  std::uint64_t dimension() const override { return rows_.columns() * rank_; }
  Curvature curvature() override { return {std::numeric_limits<double>::infinity(), 0}; }

  void initial(double* x) override {
    RandomStream stream(seed_, Purpose::initial);
    const double deviation = 1 / std::sqrt(static_cast<double>(rank_));
    for (std::uint64_t k = 0; k < dimension(); ++k) x[k] = deviation * stream.normal();
  }

 private:
  double gradient_over(const Batch& batch, const double* x, double* gradient) override {
    const double m = static_cast<double>(batch.size);
    const double sum = rows_.sum_over(batch, rank_, gradient, [&](const Batch& part, double* into) {
      return add_rows(part, m, x, into);
    });
    if (gradient) add_scaled(gradient, l2_, x, dimension());
    return sum / m + l2_ / 2 * dot_in_order(x, x, dimension());
  }

  double add_rows(const Batch& batch, double m, const double* x, double* gradient) const {
    RowFactors row;
    double sum = 0;
    for (std::uint64_t k = 0; k < batch.size; ++k) {
      row.items.clear();
      row.ratings.clear();
      rows_.for_each(batch.row(k), [&](std::uint64_t item, double rating) {
        row.items.push_back(item);
        row.ratings.push_back(rating);
      });
      if (row.items.empty()) continue;
      row.fit(x, rank_, l2_);
      sum += dot_in_order(row.residual.data(), row.residual.data(), row.residual.size()) / 2;
      if (!gradient) continue;
      for (std::size_t item = 0; item < row.items.size(); ++item)
        add_scaled(gradient + row.items[item] * rank_, row.residual[item] / m, row.factors.data(),
                   rank_);
    }
    return sum;
  }

  const std::uint64_t rank_, seed_;
};

}  // namespace

// The rows of V above sqrt(l2) I, the ratings above zeros.
void RowFactors::fit(const double* v, std::uint64_t rank, double l2) {
  using Rows = Eigen::Matrix<double, Eigen::Dynamic, Eigen::Dynamic, Eigen::RowMajor>;
  const auto count = static_cast<Eigen::Index>(items.size()), d = static_cast<Eigen::Index>(rank),
             extra = l2 > 0 ? d : 0;
  Rows system = Rows::Zero(count + extra, d);
  Eigen::VectorXd right = Eigen::VectorXd::Zero(count + extra);
  for (std::size_t item = 0; item < items.size(); ++item) {
    const auto at = static_cast<Eigen::Index>(item);
    std::copy_n(v + items[item] * rank, rank, system.row(at).data());
    right[at] = ratings[item];
  }
  system.bottomRows(extra).diagonal().setConstant(std::sqrt(l2));
  const Eigen::VectorXd a = system.completeOrthogonalDecomposition().solve(right);
  const Eigen::VectorXd off = system * a - right;
  factors.assign(a.begin(), a.end());
  residual.assign(off.begin(), off.end());
}

ObjectiveEntry matrix_factorization_entry() { return entry_of<MatrixFactorization>(); }

}  // namespace starling::objectives
