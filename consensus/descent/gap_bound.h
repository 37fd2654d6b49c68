#pragma once

#include "consensus/descent/problem.h"

namespace starling::descent {

// A classifier with this loss separates all rows. A step that promises no more ends a fit that
// escapes.
inline constexpr double kSeparatedLoss = 1e-10;

// Upper bounds of F(x) - F* from a subgradient g at x. Each rests on a least curvature, because a
// gradient alone says nothing.

// By the penalty of a linear model; infinite without one.
//
//   l2   F - F* <= sum_k g_k^2 / (2 l2 penalty_k)
//   l1   F - F* <= g . (x - x*) <= sum_k |g_k x_k| + F max_k |g_k| / l1_k
//
// Only the loss curves along an intercept. It counts as the flattest of the other coordinates.
double gap_by_penalty(const Problem& problem, const starling_data& data, const Iterate& here,
                      const Column& g);

// Whether the penalty confirms this point, or a loss that has almost reached 0.
//
// slack   the factor by which the gap may exceed FitSettings::tolerance
bool is_proven(const Problem& problem, const starling_data& data, const Iterate& here,
               double slack = 1);

// Whether L-BFGS may end here, before its own rule says so. A small fit goes on to all digits, and
// so does one with a target for the gradient.
bool may_end_by_proof(const Problem& problem, const starling_data& data, const Iterate& here,
                      const Direction& next, double slack = 1);

// By the digits of the data. Where columns agree in nearly all of them, the gradient is only
// rounding, and so is whatever a fit could gain from their difference.
//
// square   sum_k g_k^2 / H_kk
double gap_by_digits(const Problem& problem, double square);

}  // namespace starling::descent
