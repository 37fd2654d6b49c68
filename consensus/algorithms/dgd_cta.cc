#include <algorithm>

#include "consensus/algorithms/registry.h"
#include "consensus/algorithms/stability.h"

namespace starling::algorithms {

// Decentralized gradient descent, combine then adapt: nodes compute the gradient while the vectors
// are in flight.
//
//   x_{t+1} = W x_t - eta grad f(x_t)
//
// Invariant  mean of x_{t+1} = mean of x_t - eta mean of grad f_i(x_t).
// Limit      biased: (I - W) x + eta grad f(x) = 0, at a distance of O(eta / (1 - lambda_2)) from
//            the optimum.
// Stable     eta < (1 + lambda_n) / L.
// Mixes      1 vector of d per step.
// Keeps      x: d per node.
// Source     [YuanLingYin2016]; D-PSGD of [LianEtAl2017]. Departure: none.
template <class Real>
Program dgd_cta(Context<Real>& self) {
  auto& x = self.state("x");
  while (co_await self.next_step()) {
    const Real eta = self.step_size();
    auto mixing = self.mix(x);
    auto gradient = self.gradient(x);
    x = (co_await mixing) - eta * (co_await gradient);
  }
}

const Recursion dgd_cta_recursion = {1, Recursion::Last::free,
                                     [](const RunParameters& a, LinearCluster& c) {
                                       auto& x = c.states[0];
                                       x = c.mix(x) - a.step_size * c.h * x;
                                     }};

extern const AlgorithmEntry dgd_cta_entry = {
    .name = "dgd_cta",
    .summary = "decentralized gradient descent, gradient and messages at once; biased",
    .source = "Yuan, Ling & Yin 2016; Lian et al. 2017",
    .make_float = dgd_cta,
    .make_double = dgd_cta,
    // As dgd_atc, but within the stable range.
    .step_size =
        [](const RunParameters& a) {
          return std::min(0.5, 0.9 * (1 + a.mix.low)) / a.constants.smoothness;
        },
    .needs = GraphNeed::doubly_stochastic,
    .exact = false,
    .mixes_models = true,
    .codecs = true,
    .recursion = &dgd_cta_recursion};

}  // namespace starling::algorithms
