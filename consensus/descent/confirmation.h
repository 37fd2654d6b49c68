#pragma once

#include "consensus/program/context.h"

namespace starling::descent {

inline constexpr const char* kWrongGradient =
    "the values of the function do not change as its gradient says; the gradient must belong to "
    "its value";

// How the algorithm has left the models of the nodes.
enum class Arrival {
  newton,     // equal, at the end of Newton's method
  lbfgs,      // equal, at the end of L-BFGS
  converged,  // close to each other, with a small gradient
  unfinished  // anywhere
};

// Confirms that the mean of the models is the optimum, or takes it there. All algorithms end with
// this, on exact sums. The first of these decides:
//
//   1. The penalty bounds the distance to the optimal value (gap_bound.h).
//   2. Newton's method converges with a Hessian that has digits in every direction.
//   3. Probes find nothing to gain (probes.h). If they do, the fit follows them, and probes again.
//
// Without a Hessian, L-BFGS takes the place of 2., but only to come near. A model that is within
// the target stays as it is. A linear model is checked in float64, and then rounded.
//
// Afterwards, all nodes hold the same x. The Fit has the verdict, and whether it is confirmed.
//
// Errors    as GlobalObjective.
template <class Real>
Task<bool> confirm_optimum(Context<Real>& self, Arrival arrival);

}  // namespace starling::descent
