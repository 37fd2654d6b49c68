#pragma once

#include <span>
#include <string_view>

#include "consensus/optimizers/update.h"
#include "consensus/program/context.h"
#include "consensus/program/settings.h"

namespace starling::optimizers {

// An optimizer: how a node moves its parameters along a gradient.
struct OptimizerEntry {
  std::string_view name;
  std::string_view summary;
  std::string_view source;
  int states;  // the number of vectors of d that it keeps
  // The automatic step size. rule: the algorithm's own one, for plain gradient steps.
  double (*step_size)(const OptimizerSettings&, double rule);
  void (*update_float)(const VectorUpdate<float>&);
  void (*update_double)(const VectorUpdate<double>&);
  bool linear = false;        // its steps are linear in the gradients
  bool decoupled = false;     // weight decay shrinks x instead of adding to the gradient
  bool quasi_newton = false;  // uses lbfgs()
};

std::span<const OptimizerEntry> all_optimizers();
const OptimizerEntry* find_optimizer(std::string_view name);

// One step of the configured optimizer from `from` along the gradient g, with clipping and a
// correction against drift:  update(from, g) - share * shift
//
// Keeps     "optimizer.0" .. "optimizer.2", as many vectors of d as the entry's `states`, and
//           "optimizer.t", the number of updates. A new view resets them. For L-BFGS see lbfgs().
// Requires  all vectors have d values; shift may be null.
template <class Real>
Vector<Real> descend(Context<Real>& self, const Vector<Real>& from, const Vector<Real>& g,
                     const Vector<Real>* shift = nullptr, Real share = 0);

// One step of the outer optimizer from x, with x - reached as its gradient; without one, `reached`.
//
// Keeps     "outer.0", "outer.1" and "outer.t", as descend() does.
// Source    [DouillardEtAl2023] with nesterov; [ReddiEtAl2021] with adam and adagrad, also for
//           beta_2 = 0.99 and epsilon = 1e-3. Departure: adam corrects the bias of its moments.
template <class Real>
void outer_step(Context<Real>& self, Vector<Real>& x, Vector<Real>&& reached);

// Describes the next `count` steps of descend() for an objective that takes them itself.
//
// Errors    SettingsError for L-BFGS, which does not update coordinate by coordinate.
template <class Real>
starling_local_steps updates(Context<Real>& self, int count, const Vector<Real>* shift, Real share);

// The L-BFGS direction H_t g_t for a gradient g_t at x_t. H_t approximates the inverse Hessian from
// the last m = shared.optimizer.history changes of x and g.
//
//   s = x_t - x_{t-1},  y = g_t - g_{t-1},  kept if s.y > 1e-10 |s| |y|;  r = 1 / (s.y)
//   q = g_t;  newest to oldest: a_k = r_k (s_k.q), q -= a_k y_k
//   q *= (s.y / y.y) of the newest;  oldest to newest: q += (a_k - r_k (y_k.q)) s_k
//
// There is no line search; step size 1 is Newton's method. Without any pair, H g = g min(1, 1 /
// |g|_1), so the first step is at most as long as the step size. s includes the effect of mixing.
//
// With clipping, `cut` is what it has taken from g_t; otherwise null. A clipped gradient hardly
// changes along a step, so the function looks flat, and the next step would be huge. If s.y is
// below a tenth of its value without clipping, the pair therefore gets the y without clipping.
//
// Keeps     2 (m + 1) vectors of d: "optimizer.x" and "optimizer.g" of the last step, the pairs
//           "optimizer.s.K" and "optimizer.y.K", K = 0 .. m - 1. "optimizer.pairs": each s.y, the
//           number of pairs, and the index of the next one. With clipping also "optimizer.cut".
// Source    [LiuNocedal1989]; the first step is PyTorch's. Departure: dropping pairs of little
//           curvature replaces the line search.
template <class Real>
Vector<Real> lbfgs(Context<Real>& self, const Vector<Real>& x, const Vector<Real>& g,
                   const Vector<Real>* cut, int history);

// The step size of an outer optimizer, also for "auto".
double outer_step_size(const OuterSettings& outer);

}  // namespace starling::optimizers
