#pragma once

#include "consensus/program/context.h"

namespace starling::monitoring {

// What one node contributes to the bound.
struct MonitorReport {
  double gradient_bound = -1;  // bound_i below; -1: unknown, because L is not finite
  double change = 0;           // |x_i - mix(x)_i|
  double contraction = 0;      // of the two mixes; the same on every node
};

// Bounds the gradient of the global objective at the mean of x. It works beside any algorithm,
// because it tracks the average gradient itself:
//
//   t <- mix(t + g_now - g_before),   g_now = grad f_i(x_i),   so mean(t) = mean_i grad f_i(x_i)
//   bound_i = 2 max(|t_i|, L |x_i - mix(x)_i| / (1 - contraction))
//
// If bound_i <= e on every node, then |grad f(mean x)| <= e, because
//
//   |mean t| <= mean |t_i| <= e / 2
//   |grad f(mean x) - mean t| <= L mean |x_i - mean x|
//                             <= L rms |x_i - mix(x)_i| / (1 - contraction) <= e / 2
//
// The mean of the local gradient norms would not vanish at the optimum. The plain mean of the local
// gradients would also vanish at the biased points of dgd_atc.
// A test of the sum of the two terms would be wrong: it adds a mean over nodes to a root mean
// square.
//
// If only the columns of W sum to one, t still keeps its sum, and mix(x) / mix(1) replaces mix(x).
// With l1 or bounds, the proximal gradient G(x_i, t_i) replaces the gradient. G does not commute
// with the mean, so the distances of x_i and t_i from their means count once more.
//
// steps: gossip steps of each mix; 0: those of the plan.
// exact: waits for g_now on all nodes. Otherwise it may be late, and the result is an estimate.
//
// Mixes     2 vectors of d.
// Cost      one gradient over all rows.
// Keeps     monitor.t, monitor.g: 2d per node.
template <class Real>
Task<MonitorReport> certify_gradient_bound(Context<Real>& self, bool exact = true, int steps = 0);

}  // namespace starling::monitoring
