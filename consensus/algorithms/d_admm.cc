#include <cmath>

#include "consensus/algorithms/correction.h"
#include "consensus/algorithms/registry.h"

namespace starling::algorithms {

// D-ADMM, decentralized ADMM: each node minimizes its own objective near the values of its
// neighbors. In this form it is `extra` with an implicit gradient step.
//
//   x_{t+1} = argmin_x f_i(x) + |x - (W x_t - y_t)|^2 / (2 eta)
//   y_{t+1} = y_t + (x_t - W x_t) / 2,      y_0 = 0
//
// Accelerated gradient steps solve the local problem to about 1 %, which costs no mixes.
//
// Invariant  the mean of y_t is 0. At the optimum y_i = -eta grad f_i(x*).
// Requires   mu > 0.
// Mixes      1 vector of d per step.
// Keeps      x, y: 2d per node.
// Source     [ShiEtAl2014]. Departure: the weights of W replace equal penalties 1 / (2 d eta) on
//            the edges of a graph of degree d.
template <class Real>
Program d_admm(Context<Real>& self) {
  auto& x = self.state("x");
  auto& y = self.state("y");
  Correction correction(self, &y);
  while (co_await self.next_step()) {
    const Real eta = self.step_size();
    const Real top = static_cast<Real>(self.constants().smoothness) + 1 / eta;
    const Real root =
        std::sqrt(top / (static_cast<Real>(self.constants().strong_convexity) + 1 / eta));
    auto mixing = correction.mix(x);
    auto&& mixed = co_await mixing;
    const auto apart = correction.apart(x, mixed);
    const auto target = self.evaluate(mixed - y);
    correction.add(apart / Real(2));
    Vector<Real> v = x;
    for (int left = static_cast<int>(std::ceil(5 * root)); left > 0; --left) {
      auto gradient = self.full_gradient(v);
      const auto& g = co_await gradient;
      const auto previous = x;
      x = v - (g + (v - target) / eta) / top;
      v = x + (root - 1) / (root + 1) * (x - previous);
    }
    co_await correction.end_step(x);
  }
}

extern const AlgorithmEntry d_admm_entry = {
    .name = "d_admm",
    .summary = "each node minimizes its own objective between two mixes; needs strong convexity",
    .source = "Shi, Ling, Yuan, Wu & Yin 2014",
    .make_float = d_admm,
    .make_double = d_admm,
    .step_size =
        [](const RunParameters& a) {
          const Constants& c = a.constants;
          return std::sqrt((1 - a.mix.high) / (2 * c.smoothness * c.strong_convexity));
        },
    .mini_batches = false,
    .convexity = &Constants::strong_convexity,
    .codecs = true,
    .gradients = 0,
    .keeps = 2,
    .gradient_at = {},
    .zero_mean = "y"};

}  // namespace starling::algorithms
