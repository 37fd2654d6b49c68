#include "consensus/descent/cholesky.h"

#include <algorithm>
#include <numeric>

namespace starling::descent {

PivotedCholesky::PivotedCholesky(const Column& a, Index d, double shift, double least)
    : factor_(Column::Zero(d * d)), order_(d) {
  std::iota(order_.begin(), order_.end(), 0);
  Column remainder = packed_diagonal(a, d).array() + shift, products(d);
  std::vector<const double*> below;
  for (Index k = 0; k < d; rank_ = ++k) {
    Index best = k;
    for (Index i = k + 1; i < d; ++i)
      if (remainder[order_[i]] > remainder[order_[best]]) best = i;
    std::swap(order_[k], order_[best]);
    const Index pivot = order_[k];
    if (!(remainder[pivot] > least)) break;
    const double root = factor_[pivot * d + k] = std::sqrt(remainder[pivot]);
    below.clear();
    for (Index i = k + 1; i < d; ++i) below.push_back(row(i));
    row_blocks().dots(below.data(), below.size(), static_cast<std::size_t>(k), row(k),
                      products.data());
    for (Index i = k + 1; i < d; ++i) {
      const double entry = (a[packed_at(order_[i], pivot)] - products[i - k - 1]) / root;
      factor_[order_[i] * d + k] = entry;
      remainder[order_[i]] -= entry * entry;
    }
  }
  for (Index k = rank_; k < d; ++k)
    least_remainder_ = std::min(least_remainder_, remainder[order_[k]]);
}

// P L^-T y
Column PivotedCholesky::substitute_back(Column y) const {
  Column x = Column::Zero(order_.size());
  for (Index k = rank_; k-- > 0;) {
    x[order_[k]] = y[k] / row(k)[k];
    add_multiple(-x[order_[k]], row(k), k, y.data());
  }
  return x;
}

PivotedCholesky::Solution PivotedCholesky::solve(const Column& b) const {
  Solution solution;
  Column y(rank_);
  for (Index k = 0; k < order_.size(); ++k) {
    const double rest = b[order_[k]] - inner(row(k), y.data(), std::min(k, rank_));
    if (k < rank_)
      y[k] = rest / row(k)[k];
    else
      solution.residual = std::max(solution.residual, std::abs(rest));
  }
  solution.x = substitute_back(std::move(y));
  return solution;
}

std::vector<Column> PivotedCholesky::null_space() const {
  std::vector<Column> vectors;
  for (Index k = rank_; k < order_.size(); ++k) {
    vectors.push_back(substitute_back(Eigen::Map<const Column>(row(k), rank_)));
    vectors.back()[order_[k]] = -1;
  }
  return vectors;
}

}  // namespace starling::descent
