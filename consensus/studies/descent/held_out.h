#pragma once

#include "consensus/descent/problem.h"
#include "consensus/studies/objectives/cell_limits.h"

namespace starling::descent {

// Measures how x predicts rows that it has not seen. The result is for all nodes to read, so it
// keeps the limits. Its standard errors are of the same kind as those of the fit.
//
// others  of the fit that gave x, which is arbitrary along `flat` and `escape`. If these directions
//         move most rows by the same amount, as the effect of this site does, the node fits an
//         intercept of its own. It leaves out the rows that they move otherwise, such as those with
//         a level that no other node has, or that has no events there.
HeldOut measure_held_out(const Problem& problem, const starling_data& data, const Column& x,
                         const Findings& others, const CellLimits& limits);

}  // namespace starling::descent
