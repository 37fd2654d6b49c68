#pragma once

#include "consensus/descent/global_objective.h"

namespace starling::descent {

// Checks the end of L-BFGS on a linear model without a target of the user.
//
// L-BFGS knows the curvature only along its steps. Where columns almost depend on each other, the
// gradient is tiny although the optimum is far away, and no step ever goes there. So its own test
// proves nothing, and the first of these decides:
//
//   1. A penalty bounds the distance to the optimal value by the gradient.
//   2. Newton's method continues from `here`, if a Hessian is affordable. Its verdict counts.
//   3. The findings say that the optimum is not confirmed.
//
// Where the automatic choice has put L-BFGS in the place of Newton's method, it first goes on while
// its steps move and a proof is near, because they cost less than a Hessian. At the step
// FitSettings::newton_from, or after a failure, Newton's method takes over, also with a target.
//
// moved     whether the last step has found a better point
//
// Returns whether there was an end to check.
template <class Real>
Task<bool> confirm_optimum(Context<Real>& self, const Problem& problem, Iterate& here, bool moved);

// For a method without a Hessian: whether a penalty confirms this end of a linear model.
bool is_confirmed_by_penalty(const Problem& problem, const starling_data& data,
                             const Iterate& here);

}  // namespace starling::descent
