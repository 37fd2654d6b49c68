#pragma once

#include <deque>
#include <optional>
#include <vector>

#include "consensus/descent/cholesky.h"
#include "consensus/descent/problem.h"

namespace starling::descent {

// A move s from x, and the change y of the gradient that it causes.
struct Secant {
  Column s, y;
  double energy() const { return inner(s, y); }  // s . H s
};

// Minimizes the quadratic model of F around one point by conjugate directions. It learns the
// Hessian from one secant for each direction, and only uses a given Hessian to choose them.
//
// With l1 or bounds, a step ends where a coordinate reaches 0 or its bound. That coordinate is then
// held there, until the free ones are nearly at their minimum and it still wants to leave.
//
// Invariant  The residual is orthogonal to all secants that are kept.
// Keeps      up to 64 MiB of secants, which are all of them for 2,048 variables.
// Source     [HestenesStiefel1952]. Departure: each direction is made conjugate to all kept ones.
class ConjugateSteps {
 public:
  // scales   the units of the variables, and the preconditioner if `here` has no Hessian
  ConjugateSteps(const Problem& problem, const Iterate& here, const ColumnScales& scales);

  const Column& step() const { return step_; }
  double gain() const { return gain_; }                 // of the model, along that step
  const Column& residual() const { return residual_; }  // its shortest subgradient there
  bool is_complete() const { return is_complete_; }     // no direction is left

  Column next_direction() const;  // downhill
  double slope(const Column& s) const { return inner(residual_, s); }
  // Removes what the kept secants explain.
  void separate(Secant& secant) const;
  // Goes to the minimum along a separated secant, but at most to its end unless it `is_measured`.
  // Returns false if it has stopped there.
  bool advance(Secant secant, bool is_measured);

 private:
  // The steps of coordinate k between which the model is smooth. At a kink, `way` picks the side.
  std::pair<double, double> range_of(Index k, double way) const;
  bool is_held(Index k) const;
  void update_residual();

  const Problem& problem_;
  const Iterate& here_;
  const ColumnScales& scales_;
  std::vector<Index> factored_;  // the coordinates that are free at the start
  Column units_;                 // which give their Hessian a diagonal of 1
  std::optional<PivotedCholesky> factor_;
  std::deque<Secant> secants_;  // each with an energy of 1
  Column step_, gradient_, residual_;
  double gain_ = 0;
  bool releases_ = false, is_complete_ = false;
};

}  // namespace starling::descent
