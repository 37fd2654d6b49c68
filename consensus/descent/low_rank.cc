#include "consensus/descent/low_rank.h"

#include "consensus/objectives/reproducible.h"

namespace starling::descent {

namespace {

// The lower triangle of A B^T.
Column packed_products(const std::vector<const double*>& a, const std::vector<const double*>& b,
                       Index d) {
  Column packed(packed_size(std::ssize(a)));
  for (std::size_t i = 0; i < a.size(); ++i)
    row_blocks().dots(b.data(), i + 1, static_cast<std::size_t>(d), a[i],
                      &packed[packed_size(static_cast<Index>(i))]);
  return packed;
}

}  // namespace

std::vector<float> LowRank::probes(Index d, Index k) {
  std::vector<float> signs(static_cast<std::size_t>(d * k));
  SplitMix64 random(2);
  for (float& sign : signs) sign = static_cast<float>(random.bits() & 2) - 1;
  return signs;
}

std::vector<const double*> LowRank::rows_of(const Column& matrix) const {
  std::vector<const double*> rows;
  for (Index first = 0; first < matrix.size(); first += d_) rows.push_back(&matrix[first]);
  return rows;
}

// With Y = H W for the probes W, and W^T Y = L L^T, B is Y L^-T.
LowRank::LowRank(const Column& products, const Column& ridge) : d_(ridge.size()) {
  constexpr double kLeastPivot = 1e-5;  // of the largest; the products are from float32
  constexpr double kLeastRest = 1e-3;
  const Index k = products.size() / d_;
  const auto width = static_cast<std::size_t>(d_);
  const std::vector<float> signs = probes(d_, k);
  const Column by_probe =
      Eigen::Map<const Eigen::MatrixXf>(signs.data(), k, d_).transpose().cast<double>().reshaped();
  const std::vector<const double*> y = rows_of(products);
  const Column middle = packed_products(rows_of(by_probe), y, d_);
  const PivotedCholesky factor(middle, k, 0,
                               kLeastPivot * largest_entry(packed_diagonal(middle, k)));
  basis_.setZero(factor.rank() * d_);
  Column rest = 1 - ridge.array();
  for (Index i = 0; i < factor.rank(); ++i) {
    row_blocks().add(y.data(), y.size(), width, factor.inverse_root(i).data(), &basis_[i * d_]);
    rest -= basis_.segment(i * d_, d_).cwiseAbs2();
  }
  roots_ = (rest.cwiseMax(kLeastRest) + ridge).cwiseSqrt().cwiseInverse();
  for (Index i = 0; i < factor.rank(); ++i) basis_.segment(i * d_, d_).array() *= roots_.array();
  const std::vector<const double*> rows = rows_of(basis_);
  core_.emplace(packed_products(rows, rows, d_), factor.rank(), 1, 0);
}

// By the identity of Woodbury.
Column LowRank::solve(const Column& b) const {
  const std::vector<const double*> rows = rows_of(basis_);
  const auto width = static_cast<std::size_t>(d_);
  Column x = roots_.cwiseProduct(b), along(std::ssize(rows));
  row_blocks().dots(rows.data(), rows.size(), width, x.data(), along.data());
  along = -core_->solve(along).x;
  row_blocks().add(rows.data(), rows.size(), width, along.data(), x.data());
  return roots_.cwiseProduct(x);
}

}  // namespace starling::descent
