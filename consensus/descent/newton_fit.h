#pragma once

#include <optional>

#include "consensus/descent/newton_model.h"
#include "consensus/descent/stopping_rule.h"

namespace starling::descent {

// The steps of Newton's method (algorithms/newton.cc). The algorithm takes one in each step of the
// run. A check or a validation makes a whole fit inside one such step, with a Fit of its own.
template <class Real>
struct NewtonFit {
  // without  as in GlobalObjective
  NewtonFit(Context<Real>& self, Fit& shared, Problem problem, std::optional<NodeId> without = {});

  Task<bool> begin(Column x);
  void resume() { next = model.direction(here); }  // instead of begin(), after a restore
  // Returns whether x has moved.
  Task<bool> step();
  // begin(), and steps until there is a verdict. Returns whether the fit has converged.
  Task<bool> solve_from(Column x);

  Fit& fit;
  GlobalObjective<Real> f;
  NewtonModel model;
  StoppingRule stop;
  Iterate here;
  Direction next;
};

}  // namespace starling::descent
