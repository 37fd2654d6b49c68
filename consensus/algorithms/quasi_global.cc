#include "consensus/algorithms/registry.h"
#include "consensus/algorithms/stability.h"

namespace starling::algorithms {

// DGD with quasi-global momentum: the momentum follows the step that the mixed model really makes,
// not the gradients of this node.
//
//   x_{t+1} = W (x_t - eta (b m_t + grad f(x_t)))
//   m_{t+1} = b m_t + (1 - b) (x_t - x_{t+1}) / eta,      m_0 = 0,  b = shared.optimizer.momentum
//
// Invariant  with W = 1 1' / n, this is gradient descent with momentum on the mean.
// Limit      biased: that of dgd_atc. The momentum of an optimizer would add to the bias.
// Mixes      1 vector of d per step.
// Keeps      x, m: 2d per node.
// Source     [LinEtAl2021]. Departure: both of its factors are b.
template <class Real>
Program quasi_global(Context<Real>& self) {
  auto& x = self.state("x");
  auto& m = self.state("m");
  const Real b = static_cast<Real>(self.parameters().optimizer.momentum);
  while (co_await self.next_step()) {
    const Real eta = self.step_size();
    auto gradient = self.gradient(x);
    const auto& g = co_await gradient;
    auto mixing = self.mix(x - eta * (b * m + g));
    const auto previous = x;
    x = co_await mixing;
    m = b * m + (1 - b) / eta * (previous - x);
  }
}

// (x, eta m). With b = 0.9, no step size is stable if the mix has an eigenvalue below -0.83.
const Recursion quasi_global_recursion = {
    2, Recursion::Last::free, [](const RunParameters& a, LinearCluster& c) {
      auto& [x, m, unused] = c.states;
      const double b = a.optimizer.momentum;
      const LinearCluster::Block next = c.mix(x - b * m - a.step_size * c.h * x);
      m = b * m + (1 - b) * (x - next);
      x = next;
    }};

extern const AlgorithmEntry quasi_global_entry = {
    .name = "quasi_global",
    .summary = "dgd_atc with momentum along the steps of the mixed model; biased",
    .source = "Lin, Karimireddy, Stich & Jaggi 2021",
    .make_float = quasi_global,
    .make_double = quasi_global,
    // Each gradient counts 1 / (1 - b) times.
    .step_size =
        [](const RunParameters& a) {
          return 0.5 * (1 - a.optimizer.momentum) / a.constants.smoothness;
        },
    .needs = GraphNeed::doubly_stochastic,
    .exact = false,
    .codecs = true,
    .keeps = 2,
    .gradient_at = {},
    .recursion = &quasi_global_recursion};

}  // namespace starling::algorithms
