#pragma once

#include "consensus/descent/global_objective.h"
#include "consensus/descent/newton_model.h"

namespace starling::descent {

// Adds the inverse Hessian at the optimum to the findings of a fit, for standard errors. Returns
// whether the fit has one: it has converged, its model is linear, and there is no penalty.
//
// next      the direction at `here`. A fit that ends at the user's target still takes this step.
// Cost      one sum, because the last steps keep an older Hessian; none for least squares.
template <class Real>
Task<bool> invert_final_hessian(GlobalObjective<Real>& f, const NewtonModel& model, Iterate& here,
                                const Direction& next, Fit& fit);

}  // namespace starling::descent
