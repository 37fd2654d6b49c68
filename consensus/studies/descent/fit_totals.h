#pragma once

#include "consensus/descent/global_objective.h"

namespace starling::descent {

// The totals of a linear model at x. The null model has only the offsets, and the intercept if the
// model has one.
//
// Cost      one sum. The null model of a logistic regression with offsets needs about four more.
template <class Real>
Task<FitTotals> sum_totals(Context<Real>& self, const Problem& problem, Column x);

}  // namespace starling::descent
