#pragma once

#include <vector>

#include "consensus/descent/costs.h"
#include "consensus/descent/low_rank.h"
#include "consensus/descent/problem.h"
#include "consensus/program/context.h"

namespace starling::descent {

// What L-BFGS begins its inverse Hessian with, once correlated columns have slowed it down: for
// each output a Hessian from a sample of the rows (objectives/sampled_hessian.h), whole or with a
// low rank. Only the speed of a fit depends on it, so it may be rough and old.
//
// The loss of several classes does not curve along their mean, although that of each class does. So
// these Hessians get only what differs from that mean, and give back only that.
class Preconditioner {
 public:
  // From a snapshot, it has its factors again. The problem and the data must outlive it.
  Preconditioner(const Problem& problem, const starling_data& data, Fit& fit);
  Preconditioner(const Preconditioner&) = delete;
  Preconditioner& operator=(const Preconditioner&) = delete;

  // Takes the Hessians at x. It stays as it was if the rows have no finite ones there.
  //
  // Requires  a linear model other than Cox's, with all its columns.
  // Cost      two sums: of the diagonals, and of the rest with 32 bits for each entry.
  template <class Real>
  Task<bool> renew(Context<Real>& self, PreconditionerPlan plan, const ColumnScales& scales,
                   const Column& x);

  bool empty() const { return factors_.empty() && low_ranks_.empty(); }
  // Whether it would blow up the errors of a gradient that has only 16 bits.
  bool needs_all_bits() const;
  void solve(double factor, Column& v) const;  // v <- factor preconditioner^-1 v

 private:
  double ridge(Index column) const;
  void find_factors();
  Column take_class_means(Column& v) const;

  const Problem& problem_;
  const double* const penalty_;
  const Index d_, outputs_;
  // Output by output. The units give each Hessian a diagonal of 1. It is either a packed matrix, or
  // the products of a LowRank.
  Column units_, matrices_, products_;
  double l2_ = problem_.l2;  // in the matrices
  std::vector<PivotedCholesky> factors_;
  std::vector<LowRank> low_ranks_;
};

}  // namespace starling::descent
