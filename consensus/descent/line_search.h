#pragma once

#include "consensus/descent/global_objective.h"

namespace starling::descent {

// When a trial point x + s is good enough. F is the whole objective, and F' its slope along s.
//
//   armijo   F(x + s) <= F(x) + 1e-4 F'(x)
//   wolfe    also F'(x + s) >= 0.9 F'(x), unless a bound has shortened s
//
// Near the optimum, rounding hides the change of F. Then the slopes decide alone:
// 0.9 F'(x) <= F'(x + s) <= -0.8 F'(x).
enum class Acceptance { armijo, wolfe };

// Moves `here` along the direction, and returns whether it has found such a point. It tries the
// full step first. A point at which f is not finite shortens the step.
//
// If even the last trial is not finite, a node may have broken. Then the search evaluates `here`
// again. If most nodes have broken, the value of `here` becomes infinite.
//
// An iterate without a new Hessian keeps the old one. If the search fails, a direction of unknown
// scale gets the length that the trials suggest.
//
// before    lends its memory to the trials; after a success, the old `here` without its Hessian
// Cost      one sum for each trial point, at most 40 of them, and one for that check.
template <class Real>
Task<bool> line_search(GlobalObjective<Real>& f, Iterate& here, Direction& direction, Order order,
                       Acceptance acceptance, Iterate& before);

}  // namespace starling::descent
