#pragma once

#include <optional>

#include "consensus/descent/cholesky.h"
#include "consensus/descent/problem.h"
#include "consensus/objectives/row_basis.h"

namespace starling::descent {

// Minimizes the quadratic model  g . p + p^T H p / 2  of f, with the terms of the problem.
//
// If H is singular, p is the shortest solution: equal columns share their coefficient. If the
// model has no minimum, a multiple of H's diagonal is added until it has one.
class NewtonModel {
 public:
  NewtonModel(const Problem& problem, Fit& fit);
  NewtonModel(const NewtonModel&) = delete;
  NewtonModel& operator=(const NewtonModel&) = delete;

  // A Hessian squares the condition number of the data. If this one has lost more than half of its
  // digits, its inverse root becomes the basis of all later ones; of a wide one, only the weak
  // columns of that root. Returns whether it has.
  bool choose_basis(const Iterate& here);
  const Column& basis() const { return basis_; }  // columns x columns, row by row; empty: none

  // Whether a Hessian costs so much more than a gradient that update() pays.
  bool may_update() const;
  // Fits the kept Hessian to a step s and the change y of the gradient (scaled BFGS).
  static void update(Column& hessian, const Column& s, const Column& y);

  Direction direction(const Iterate& here) const;
  // Adds the inverse Hessian to the findings, or H^-1 meat H^-1.
  //
  // meat      packed, and in the basis; empty: none
  // Requires  a convex, smooth problem.
  void invert(const Iterate& here, Column meat, Findings& found) const;

 private:
  void index_basis();
  Column scales_of(const Column& diagonal) const;
  Column from_basis(const Column& v) const;
  Column shortest_step(const PivotedCholesky& factor, const Column& scales, const Column& solution,
                       double flat_range) const;

  const Problem& problem_;
  Column basis_, diagonal_;  // of the last Hessian without the basis
  std::optional<RowBasis> wide_;
};

// Moves the intercept of a Poisson model until it expects about as many events as there are. From
// above, each step of Newton's method gains only a factor of e. Returns whether here.x has changed.
bool match_mean_count(const Problem& problem, Iterate& here);

}  // namespace starling::descent
