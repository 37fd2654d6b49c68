#include <algorithm>

#include "consensus/algorithms/building_blocks.h"
#include "consensus/algorithms/stability.h"

namespace starling::algorithms {

// Stochastic gradient push (SGP): dgd_atc on a directed graph, where push-sum keeps the mean.
//
//   d_t = what E local gradient steps add to x_t
//   s_{t+1} = C (s_t + d_t),  w_{t+1} = C w_t,  x_{t+1} = s_{t+1} / w_{t+1}
//   s_0 = x_0,  w_0 = 1                               z = (s, w), one vector of d + 1
//
// Invariant  sum over nodes of s_{t+1} = sum of s_t + d_t, sum of w = n.
// Limit      biased, as dgd_atc. If the rows of C sum to one too, it is dgd_atc.
// Mixes      1 vector of d + 1 per step.
// Keeps      x, z: 2d + 1 per node.
// Requires   a strongly connected graph, C with a positive diagonal; C may change.
// Source     [AssranEtAl2019], Algorithm 1; without common steps [AssranRabbat2021].
//            Departure: an automatic d_t shrinks with a w_t that is too small for it.
template <class Real>
Program gradient_push(Context<Real>& self) {
  auto& x = self.state("x");
  const Eigen::Index d = x.size();
  auto& z = self.state("z", d + 1);
  if (self.fresh()) {
    z.head(d) = x;
    z[d] = 1;
  }
  while (co_await self.next_step()) {
    const auto moved = co_await local_steps(self, x);
    const double share = share_of_step(self.parameters(), self.start_step_size(), z[d]);
    z.head(d) += static_cast<Real>(share) * (moved - x);
    z = co_await self.mix(z);
    x = z.head(d) / z[d];
  }
}

// E local steps count as one step of their whole length.
const Recursion gradient_push_recursion = {
    1, Recursion::Last::free, [](const RunParameters& a, LinearCluster& c) {
      auto& x = c.states[0];
      x = c.mix((c.weights - a.step_size * a.local_steps * c.h) * x) / c.weights;
    }};

extern const AlgorithmEntry gradient_push_entry = {
    .name = "gradient_push",
    .summary = "gradient descent on directed graphs, one vector per step; biased",
    .source = "Assran, Loizou, Ballas & Rabbat 2019",
    .make_float = gradient_push,
    .make_double = gradient_push,
    .step_size =
        [](const RunParameters& a) {
          return std::min(0.5, 1 / gains_of(a).push) / a.local_steps / a.constants.smoothness;
        },
    .needs = GraphNeed::column_stochastic,
    .exact = false,
    .local_steps = true,
    .optimizers = AlgorithmEntry::TakesOptimizers::any,
    .keeps = 2,
    .recursion = &gradient_push_recursion};

}  // namespace starling::algorithms
