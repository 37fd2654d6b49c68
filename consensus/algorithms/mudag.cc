#include <cmath>

#include "consensus/algorithms/correction.h"
#include "consensus/algorithms/registry.h"
#include "consensus/algorithms/stability.h"

namespace starling::algorithms {

namespace {

double mudag_momentum(const Constants& constants, double step_size) {
  const double a = std::sqrt(constants.global_strong_convexity * step_size);
  return (1 - a) / (1 + a);
}

// (x, y, v), v_t = x_t - (1 - eta l) y_{t-1}
ModeMatrix mudag_mode(const RunParameters& a, double w, double l) {
  const Combination x = state_1(), v = state_3(), moved = (1 - a.step_size * l) * state_2();
  const Combination x_next = w * (moved + v);
  const double beta = mudag_momentum(a.constants, a.step_size);
  return mode_matrix(x_next, x_next + beta * (x_next - x), x_next - moved);
}

}  // namespace

// Mudag: Nesterov's accelerated method on the mean, tracked by one strong mix per step.
//
//   u_t     = y_t + (x_t - y_{t-1}) - eta (grad f(y_t) - grad f(y_{t-1}))
//   x_{t+1} = P_K(W) u_t
//   y_{t+1} = x_{t+1} + beta (x_{t+1} - x_t),      beta = (1 - a) / (1 + a),  a = sqrt(mu eta)
//   x_0 = y_0 = y_{-1},  grad f(y_{-1}) := 0;  mu of the mean objective
//
// Invariant  mean of x_{t+1} = mean of y_t - eta mean of grad f_i(y_t): exactly Nesterov's step.
// Requires   mu > 0, and a contraction of at most 0.13 per mix ("steps = auto" gives 0.05);
//            weaker mixes diverge.
// Mixes      1 vector of d per step, K gossip steps.
// Keeps      x, y, y_previous, g_previous: 4d per node.
// Source     [YeEtAl2023], Algorithm 1. Departure: Chebyshev steps replace FastMix. The nodes may
//            start at different points, because the invariant holds from any x_0.
template <class Real>
Program mudag(Context<Real>& self) {
  auto& x = self.state("x");
  auto& y = self.state("y");
  auto& y_previous = self.state("y_previous");
  auto& g_previous = self.state("g_previous");
  const Real eta = self.step_size();
  const Real beta = static_cast<Real>(mudag_momentum(self.constants(), self.exact_step_size()));
  if (self.fresh()) {
    y = x;
    y_previous = x;
  }
  while (co_await self.next_step()) {
    auto gradient = self.gradient(y);
    const auto& g = co_await gradient;
    auto mixing = self.mix(y + (x - y_previous) - eta * (g - g_previous));
    y_previous = y;
    g_previous = g;
    const auto previous = x;
    x = co_await mixing;
    y = x + beta * (x - previous);
  }
}

// The same in float32. There the invariant needs a correction of its own, whose mean is 0:
//
//   v_t = x_t - y_{t-1} + eta grad f(y_{t-1}),      u_t = y_t - eta grad f(y_t) + v_t
//   v_{t+1} = v_t - (u_t - x_{t+1})
Program mudag_in_float(Context<float>& self) {
  auto& x = self.state("x");
  auto& y = self.state("y");
  const float eta = self.step_size();
  const auto beta = static_cast<float>(mudag_momentum(self.constants(), self.exact_step_size()));
  if (self.fresh()) {
    y = x;
  } else if (!self.find_state("v")) {  // an older checkpoint has the states of mudag()
    self.state("v") = (x - self.state("y_previous")) + eta * self.state("g_previous");
  }
  auto& v = self.state("v");
  Correction correction(self, &v);
  while (co_await self.next_step()) {
    auto gradient = self.gradient(y);
    const auto& g = co_await gradient;
    const auto u = self.evaluate(y + (v - eta * g));
    auto mixing = correction.mix(u);
    auto&& mixed = co_await mixing;
    correction.add(-correction.apart(u, mixed));
    y = mixed + beta * (mixed - x);
    x = mixed;
    co_await correction.end_step(x);
  }
}

// (x, y, v), v_t = x_t - (1 - eta h) y_{t-1}
const Recursion mudag_recursion = {
    3, Recursion::Last::zero_mean,
    [](const RunParameters& a, LinearCluster& c) {
      auto& [x, y, v] = c.states;
      const LinearCluster::Block moved = (1 - a.step_size * c.h) * y, next = c.mix(moved + v);
      y = next + mudag_momentum(a.constants, a.step_size) * (next - x);
      x = next;
      v = next - moved;
    },
    Recursion::Follows::mean};

extern const AlgorithmEntry mudag_entry = {
    .name = "mudag",
    .summary = "accelerated; needs strong convexity and a strong mix",
    .source = "Ye, Luo, Zhou & Zhang 2023",
    .make_float = mudag_in_float,
    .make_double = mudag,
    .step_size = [](const RunParameters& a) { return 1 / a.constants.global_smoothness; },
    .mini_batches = false,
    .convexity = &Constants::global_strong_convexity,
    .step_schedules = false,
    .keeps = 4,
    .needs_secants = true,
    .gradient_at = "y",
    .modes = StepModes{.mixes = 1, .beside_gradient = 0, .step = mudag_mode, .weakest_mix = 0.13},
    .recursion = &mudag_recursion};

}  // namespace starling::algorithms
