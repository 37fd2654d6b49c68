#include "consensus/algorithms/correction.h"
#include "consensus/algorithms/registry.h"

namespace starling::algorithms {

// EXTRA in its one-vector form: dgd_cta with a correction y that grows until the nodes agree.
//
//   x_{t+1} = W x_t - eta grad f(x_t) - y_t
//   y_{t+1} = y_t + (x_t - W x_t) / 2,      y_0 = 0
//
// Invariant  the mean of y_t is 0, so the mean of x takes a plain gradient step. At the optimum
//            y_i = -eta grad f_i(x*).
// Stable     eta < (5 + 3 lambda_n) / (4 L), a sharp bound [LiYan2021].
// Mixes      1 vector of d per step.
// Keeps      x, y: 2d per node.
// Source     [ShiEtAl2015], Algorithm 1. Departure: y replaces the previous iterate and gradient,
//            which is equivalent and keeps one vector less. y also survives a switch of the
//            graph, which may change eta.
template <class Real>
Program extra(Context<Real>& self) {
  auto& x = self.state("x");
  auto& y = self.state("y");
  Correction correction(self, &y);
  while (co_await self.next_step()) {
    const Real eta = self.step_size();
    auto mixing = correction.mix(x);
    auto gradient = self.gradient(x);
    auto&& mixed = co_await mixing;
    const auto& g = co_await gradient;
    const auto apart = correction.apart(x, mixed);
    x = mixed - eta * g - y;
    correction.add(apart / Real(2));
    co_await correction.end_step(x);
  }
}

extern const AlgorithmEntry extra_entry = {
    .name = "extra",
    .summary = "exact, one vector per step, gradient and messages at once",
    .source = "Shi, Ling, Wu & Yin 2015",
    .make_float = extra,
    .make_double = extra,
    .step_size =
        [](const RunParameters& a) {
          return 0.95 * (5 + 3 * a.mix.low) / (4 * a.constants.smoothness);
        },
    .needs = GraphNeed::symmetric_static,
    .codecs = true,
    .keeps = 2,
    .late_step_factor = 0.5,
    .zero_mean = "y",
    // (x, y):  x+ = w x - eta l x - y,  y+ = y + (1 - w) x / 2
    .modes = StepModes{
        .mixes = 1, .beside_gradient = 1, .step = [](const RunParameters& a, double w, double l) {
          return mode_matrix(2, {w - a.step_size * l, -1, (1 - w) / 2, 1});
        }}};

}  // namespace starling::algorithms
