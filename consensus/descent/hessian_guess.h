#pragma once

#include <vector>

#include "consensus/descent/cholesky.h"
#include "consensus/descent/problem.h"
#include "consensus/program/context.h"

namespace starling::descent {

// What L-BFGS begins its inverse Hessian with, once correlated columns have slowed it down: for
// each output a Hessian from a sample of the rows (objectives/sampled_hessian.h), or one that all
// share if they are too many. Only the speed of a fit depends on it, so it may be rough and old.
//
// The loss of several classes does not curve along their mean, although each block does. So the
// blocks get only what differs from that mean, and give back only that.
class HessianGuess {
 public:
  // From a snapshot, it has its factors again. The problem must outlive it.
  HessianGuess(const Problem& problem, Fit& fit);
  HessianGuess(const HessianGuess&) = delete;
  HessianGuess& operator=(const HessianGuess&) = delete;

  // Takes the Hessians at x. It stays as it was if the rows have no finite ones there.
  //
  // Requires  a linear model other than Cox's, with all its columns.
  // Cost      two sums: of the diagonals, and of the rest with 32 bits for each entry.
  template <class Real>
  Task<bool> renew(Context<Real>& self, const Column& x);

  bool empty() const { return factors_.empty(); }
  // Whether it would blow up the errors of a gradient that has only 16 bits.
  bool needs_all_bits() const;

  void solve(double factor, Column& v) const;    // v <- factor guess^-1 v
  double inverse_square(const Column& v) const;  // v . guess^-1 v

 private:
  Column own_blocks(const starling_data& data, const Column& x, bool may_sample,
                    double share) const;
  void find_factors();
  Column take_class_means(Column& v) const;
  Column whitened(const Column& v, Index block) const;

  const Problem& problem_;
  const Index columns_, blocks_;
  Column units_, matrices_;  // block by block; packed, with a diagonal of 1 in these units
  std::vector<PivotedCholesky> factors_;
};

// Decides when a further HessianGuess pays, by the steps that the fit has left at its present rate.
class GuessTimer {
 public:
  GuessTimer(const Problem& problem, const RunParameters& parameters, Fit& fit);
  GuessTimer(const GuessTimer&) = delete;
  GuessTimer& operator=(const GuessTimer&) = delete;

  // After each step. If it says so, it counts the next steps as those of a new guess.
  bool is_due(const Iterate& here, const Direction& next);

 private:
  double steps_left(const Iterate& here) const;

  const Problem& problem_;
  double cost_ = INFINITY;  // of a guess, in steps
  double guesses_ = 0;
  Column bits_;  // log2 of the decrements since the last guess, as whole numbers
};

}  // namespace starling::descent
