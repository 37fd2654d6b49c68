#pragma once

#include <vector>

#include "consensus/descent/columns.h"

namespace starling::descent {

// P^T (A + shift I) P = L L^T for a symmetric A, always with the largest remaining pivot. It ends
// at the first pivot below `least`, and so finds the rank. The bits are the same on every
// processor, which Eigen's blocked decompositions do not promise.
//
// Shapes    A: d x d, packed (columns.h).
// Cost      d^3 / 6 products.
class PivotedCholesky {
 public:
  PivotedCholesky(const Column& a, Index d, double shift, double least);

  Index rank() const { return rank_; }
  double least_remainder() const { return least_remainder_; }  // far below 0: A is indefinite

  struct Solution {
    Column x;             // 0 in the columns that were left out
    double residual = 0;  // the largest one of their equations
  };
  Solution solve(const Column& b) const;

  // d - rank vectors n with A n = 0, up to the pivots that were left out.
  std::vector<Column> null_space() const;
  // Column k < rank of R = P L^-T, for which R^T (A + shift I) R = I.
  Column inverse_root(Index k) const { return substitute_back(Column::Unit(rank_, k)); }
  // The column of A that became pivot k, and the size of that pivot.
  Index pivot_column(Index k) const { return order_[k]; }
  double pivot(Index k) const { return row(k)[k] * row(k)[k]; }
  // Column k < rank of P L. The sum of their squares is A + shift I.
  Column root(Index k) const { return factor_(Eigen::seqN(k, order_.size(), order_.size())); }

 private:
  // The row of L that belongs to pivot k.
  const double* row(Index k) const { return factor_.data() + order_[k] * order_.size(); }
  Column substitute_back(Column y) const;

  Column factor_;                // d x d, with the rows in the order of A
  Eigen::VectorX<Index> order_;  // of the pivots
  Index rank_ = 0;
  double least_remainder_ = 0;
};

}  // namespace starling::descent
