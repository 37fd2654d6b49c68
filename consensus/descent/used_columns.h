#pragma once

#include "consensus/descent/problem.h"
#include "consensus/program/context.h"

namespace starling::descent {

// Hashed text leaves most columns empty on all nodes. Their coefficients are 0, so a Problem leaves
// them out, and with it all vectors and messages of a fit. Only the model and f_i keep their width.
//
// The members of each view find these columns anew, because a node that joins may use others.

// Sets Fit::used_columns of the context, for every later problem_of(). A model that is narrow
// enough for a Hessian keeps all its columns, and so does one whose bounds exclude 0.
//
// searches  false: a snapshot has them
// Cost      for sparse rows, one sum with log2(n) + 1 bits for each column
template <class Real>
Task<bool> find_used_columns(Context<Real>& self, bool searches);

// f_i on the variables of a Problem.
template <class Real>
class OwnObjective {
 public:
  OwnObjective(Context<Real>& self, const Problem& problem) : self_(self), problem_(problem) {}

  // As Context::derivatives().
  Task<bool> derivatives(starling_derivatives wanted);

 private:
  Context<Real>& self_;
  const Problem& problem_;
  Column wide_x_, wide_gradient_;
};

}  // namespace starling::descent
