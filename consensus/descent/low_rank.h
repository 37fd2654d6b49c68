#pragma once

#include <optional>
#include <vector>

#include "consensus/descent/cholesky.h"

namespace starling::descent {

// B B^T + D for a Hessian H + diag(ridge) with a diagonal of 1, from its products with k vectors of
// random signs. B has the directions in which many columns move together, and D what is left of
// each column.
//
// Cost      2 d k^2 products at first, and then 2 d k for each solve().
// Source    The Nystroem approximation: [FrangellaTroppUdell2023]. Departure: D is not uniform.
class LowRank {
 public:
  // The same on all nodes: d x k, row by row.
  static std::vector<float> probes(Index d, Index k);

  // products  k x d, row by row: H times each probe
  LowRank(const Column& products, const Column& ridge);

  Column solve(const Column& b) const;

 private:
  std::vector<const double*> rows_of(const Column& matrix) const;

  Index d_;
  Column roots_;                         // D^-1/2
  Column basis_;                         // the rows of (D^-1/2 B)^T
  std::optional<PivotedCholesky> core_;  // of I + basis basis^T
};

}  // namespace starling::descent
