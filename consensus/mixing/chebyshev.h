#pragma once

#include "consensus/mixing/mixer.h"

namespace starling::mixing {

// Accelerated gossip. Of all polynomials of degree K that keep the mean, Chebyshev's T_K shrinks
// the disagreement most. With W's other eigenvalues in [a, b] = [lambda_n, lambda_2]:
//
//   s = 2 - a - b,  r = (b - a) / s,  op(v) = v + (2 / s) sum_j w_ij (v_j - v)
//   y_K = T_K(op / r) y_0 / T_K(1 / r)
//
// T_k overflows a float after about a hundred steps. So the plan holds the ratios omega instead,
// with which kernels/mix.h takes each gossip step:
//
//   y_1 = op(y_0),  omega = 2;  then  omega <- 1 / (1 - r^2 omega / 4)
//   y_{k+1} = y_{k-1} + omega (op(y_k) - y_{k-1})
//
// The contraction is 1 / T_K(1 / r), attained. topology/spectrum.h computes it, and K from it.
//
// Requires  W is reversible and does not change during the K steps, and [a, b] contains its
//           spectrum off the mean. Otherwise a mix can amplify.
// Source    [GolubVarga1961]; as gossip [ScamanEtAl2017].
MixPlan chebyshev_mix(const Spectrum& spectrum, int steps);

inline double next_omega(double r, double omega) { return 1 / (1 - r * r * omega / 4); }

}  // namespace starling::mixing
