#pragma once

#include <optional>

#include "consensus/descent/cholesky.h"
#include "consensus/descent/problem.h"
#include "consensus/program/context.h"

namespace starling::descent {

// What L-BFGS begins its inverse Hessian with, once correlated columns have slowed it down: a
// Hessian from a sample of the rows (objectives/sampled_hessian.h), which all outputs share. Only
// the speed of a fit depends on it, so it may be rough and old.
class HessianGuess {
 public:
  // From a snapshot, it has its factor again.
  void keep_in(Fit& fit);

  // Takes the Hessian at x. It stays as it was if the rows have no finite one there.
  //
  // Requires  a linear model other than Cox's, with all its columns.
  // Cost      two sums: of the diagonal, and of the rest with 32 bits for each entry.
  template <class Real>
  Task<bool> renew(Context<Real>& self, const Problem& problem, const Column& x);

  bool empty() const { return !factor_; }
  // Whether it would blow up the errors of a gradient that has only 16 bits.
  bool needs_all_bits() const;

  void solve(double factor, Column& v) const;    // v <- factor guess^-1 v
  double inverse_square(const Column& v) const;  // v . guess^-1 v

 private:
  void find_factor();
  Column in_units(const Column& v) const;

  Column units_, matrix_;  // packed, with a diagonal of 1 in these units of the columns
  std::optional<PivotedCholesky> factor_;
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
