#include "consensus/algorithms/building_blocks.h"
#include "consensus/algorithms/stability.h"
#include "consensus/optimizers/optimizer.h"

namespace starling::algorithms {

// Decentralized gradient descent, adapt then combine: step on the own objective, then mix. With
// local steps, E > 1, this is local DSGD (decentralized FedAvg).
//
//   z_0 = x_t,  z_{e+1} = z_e - eta grad f_i(z_e),      e = 0 .. E - 1
//   x_{t+1} = W z_E
//
// With shared.outer, x_t - W z_E is the gradient of an outer optimizer (DiLoCo, FedAdam). With
// participation p < 1, a node works with probability p, and its change of x counts 1 / p times.
// The outer optimizer mixes no second vector: x_t - W z_E already pulls toward the neighbors.
//
// Invariant  mean of x_{t+1} = mean of z_E; for E = 1, mean of x_t - eta mean of grad f_i(x_t).
// Limit      biased: for E = 1, x = W (x - eta grad f(x)), at a distance of
//            O(E eta / (1 - lambda_2)) from the optimum.
// Stable     eta < 2 / L.
// Mixes      1 vector of d per step.
// Keeps      x: d per node.
// Source     [NedicOzdaglar2009], [ChenSayed2012] for the order of the two. Departure: none.
template <class Real>
Program dgd_atc(Context<Real>& self) {
  auto& x = self.state("x");
  const double p = self.parameters().participation;
  while (co_await self.next_step()) {
    Vector<Real> z;
    if (p == 1 || self.random(Purpose::participation).uniform() < p)
      z = co_await local_steps(self, x);
    else
      z = x;
    if (p < 1) z = x + (z - x) / static_cast<Real>(p);
    auto mixing = self.mix(z);
    outer_step(self, x, co_await mixing);
  }
}

// Only a schedule with negative weights can make it unstable.
const Recursion dgd_atc_recursion = {1, Recursion::Last::free,
                                     [](const RunParameters& a, LinearCluster& c) {
                                       auto& x = c.states[0];
                                       for (int step = 0; step < a.local_steps; ++step)
                                         x *= 1 - a.step_size * c.h;
                                       x = c.mix(x);
                                     }};

extern const AlgorithmEntry dgd_atc_entry = {
    .name = "dgd_atc",
    .summary = "decentralized gradient descent, adapt then combine; local DSGD; biased",
    .source = "Nedic & Ozdaglar 2009; Chen & Sayed 2012",
    .make_float = dgd_atc,
    .make_double = dgd_atc,
    // A quarter of the stable range: the bias grows with the E steps together.
    .step_size =
        [](const RunParameters& a) {
          return 0.5 * a.participation / a.local_steps / a.constants.smoothness;
        },
    .needs = GraphNeed::doubly_stochastic,
    .exact = false,
    .mixes_models = true,
    .codecs = true,
    .local_steps = true,
    .federated = true,
    .optimizers = AlgorithmEntry::TakesOptimizers::any,
    .recursion = &dgd_atc_recursion};

}  // namespace starling::algorithms
