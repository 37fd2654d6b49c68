#pragma once

#include "consensus/descent/problem.h"

namespace starling::descent {

// The p that minimizes  g . p + p^T H p / 2 + sum_k l1_k |x_k + p_k|  within the bounds. No message
// is needed, because every node has H.
//
// Coordinate descent finds the coordinates that are 0 or at a bound. One linear system then gives
// the others, however much they correlate. Both repeat until these sets stay the same.
//
// Shapes    scaled: packed, with  diag(scales) H diag(scales) = scaled + shift I.
// Requires  this matrix is positive definite.
Column proximal_step(const Problem& problem, const Iterate& here, const Column& scaled,
                     const Column& scales, double shift);

}  // namespace starling::descent
