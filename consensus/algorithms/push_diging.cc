#include "consensus/algorithms/building_blocks.h"
#include "consensus/algorithms/stability.h"

namespace starling::algorithms {

// Push-DIGing: gradient tracking on a directed graph, where push-sum removes the bias.
//
//   u_{t+1} = C (u_t - eta y_t),   v_{t+1} = C v_t,   x_{t+1} = u_{t+1} / v_{t+1}
//   y_{t+1} = C y_t + grad f(x_{t+1}) - grad f(x_t)
//   u_0 = x_0,  v_0 = 1,  y_0 = grad f(x_0)            z = (u, v), one vector of d + 1
//
// Invariant  sum over nodes of y_t = sum over nodes of grad f_i(x_t), sum of v = n, in every step.
// Mixes      2 vectors per step, of d + 1 and of d, both at once.
// Keeps      x, z, y, g: 4d + 1 per node.
// Requires   a strongly connected graph, and C with columns that sum to one and a positive
//            diagonal; C may change.
// Source     [NedicOlshevskyShi2017]. Departure: an automatic eta shrinks with a v_t that is too
//            small for it. The limit stays the optimum, where y = 0.
template <class Real>
Program push_diging(Context<Real>& self) {
  auto& x = self.state("x");
  const Eigen::Index d = x.size();
  auto& z = self.state("z", d + 1);
  auto& y = self.state("y");
  auto& g = self.state("g");
  if (self.fresh()) {
    g = co_await self.gradient(x);
    y = g;
    z.head(d) = x;
    z[d] = 1;
  }
  while (co_await self.next_step()) {
    const double share = share_of_step(self.parameters(), self.start_step_size(), z[d]);
    z.head(d) -= static_cast<Real>(share) * self.step_size() * y;
    auto mixing_z = self.mix(z);
    auto mixing_y = self.mix(y);
    z = co_await mixing_z;
    x = z.head(d) / z[d];
    const auto previous = g;
    g = co_await self.gradient(x);
    track(self, y, co_await mixing_y, g, previous);
  }
}

// (x, u), u = y - h x
const Recursion push_diging_recursion = {2, Recursion::Last::zero_mean,
                                         [](const RunParameters& a, LinearCluster& c) {
                                           auto& [x, u, unused] = c.states;
                                           const LinearCluster::Block g = c.h * x, y = u + g;
                                           x = c.mix(c.weights * x - a.step_size * y) / c.weights;
                                           u = c.mix(y) - g;
                                         }};

extern const AlgorithmEntry push_diging_entry = {
    .name = "push_diging",
    .summary = "gradient tracking on directed graphs: each sender divides what it has",
    .source = "Nedic, Olshevsky & Shi 2017",
    .make_float = push_diging,
    .make_double = push_diging,
    .step_size = [](const RunParameters& a) { return push_step_size(a) / gains_of(a).push; },
    .needs = GraphNeed::column_stochastic,
    .mixes_in_flight = 2,
    .keeps = 4,
    .tracks_gradient = "y",
    .recursion = &push_diging_recursion};

}  // namespace starling::algorithms
