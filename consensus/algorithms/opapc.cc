#include <algorithm>
#include <cmath>

#include "consensus/algorithms/correction.h"
#include "consensus/algorithms/registry.h"

namespace starling::algorithms {

namespace {

double opapc_tau(const Constants& c, const MixPlan& mix, double step_size) {
  const double chi = (1 - mix.low) / (1 - mix.high);  // condition number of I - P_K(W)
  return std::min(1.0, std::sqrt(chi * c.strong_convexity * step_size) / 2);
}

ModeMatrix opapc_mode(const RunParameters& a, double w, double l) {
  const double mu = a.constants.strong_convexity, tau = opapc_tau(a.constants, a.mix, a.step_size);
  const double s = a.step_size / (4 * tau), share = (1 - w) / (1 - a.mix.low);
  const Combination x = state_1(), f = state_2(), z = state_3();
  const Combination y = tau * x + (1 - tau) * f, h = (x - s * ((l - mu) * y + z)) / (1 + s * mu);
  const Combination x_next = h - share / (1 + s * mu) * h;
  return mode_matrix(x_next, y + 2 * tau / (2 - tau) * (x_next - x), z + share / s * h);
}

}  // namespace

// OPAPC: an accelerated primal-dual method with the least possible order of gradients and of gossip
// steps. A node needs only L and mu of the local objectives.
//
//   y_t     = tau x_t + (1 - tau) f_t,              tau = min(1, sqrt(chi mu / L) / 2),  f_0 = x_0
//   h_t     = (x_t - s (grad f(y_t) - mu y_t + z_t)) / (1 + s mu),      s = 1 / (4 tau L)
//   z_{t+1} = z_t + (h_t - P_K(W) h_t) / (s l),                         l = 1 - lambda_n(P_K(W))
//   x_{t+1} = (x_t - s (grad f(y_t) - mu y_t + z_{t+1})) / (1 + s mu)
//   f_{t+1} = y_t + 2 tau / (2 - tau) (x_{t+1} - x_t)
//
// Invariant  the mean of z_t is 0. At the optimum z_i = -grad f_i(x*).
// Requires   mu > 0. The step size stands for 1 / L.
// Mixes      1 vector of d per step. One gossip step per mix sends the fewest bytes.
// Keeps      x, f, z: 3d per node.
// Source     [KovalevSalimRichtarik2020]. Departure: none.
template <class Real>
Program opapc(Context<Real>& self) {
  auto& x = self.state("x");
  auto& f = self.state("f");
  auto& z = self.state("z");
  if (self.fresh()) f = x;
  const Real mu = static_cast<Real>(self.constants().strong_convexity);
  Correction correction(self, &z);
  while (co_await self.next_step()) {
    const Real tau =
        static_cast<Real>(opapc_tau(self.constants(), self.plan(), self.exact_step_size()));
    const Real s = self.step_size() / (4 * tau), l = 1 - static_cast<Real>(self.plan().low);
    const auto y = self.evaluate(tau * x + (1 - tau) * f);
    auto gradient = self.gradient(y);
    const auto& g = co_await gradient;
    const auto h = self.evaluate((x - s * (g - mu * y + z)) / (1 + s * mu));
    auto mixing = correction.mix(h);
    auto&& mixed = co_await mixing;
    const auto apart = self.evaluate(correction.apart(h, mixed) / l);
    correction.add(apart / s);
    const auto previous = x;
    x = h - apart / (1 + s * mu);
    f = y + 2 * tau / (2 - tau) * (x - previous);
    co_await correction.end_step(x);
  }
}

extern const AlgorithmEntry opapc_entry = {
    .name = "opapc",
    .summary = "accelerated, few bytes with one gossip step per mix; needs strong convexity",
    .source = "Kovalev, Salim & Richtarik 2020",
    .make_float = opapc,
    .make_double = opapc,
    .step_size = [](const RunParameters& a) { return 1 / a.constants.smoothness; },
    .mini_batches = false,
    .convexity = &Constants::strong_convexity,
    .codecs = true,
    .keeps = 3,
    .needs_secants = true,
    .gradient_at = {},
    .zero_mean = "z",
    .modes = StepModes{.mixes = 1, .beside_gradient = 0, .step = opapc_mode}};

}  // namespace starling::algorithms
