#include "consensus/algorithms/building_blocks.h"
#include "consensus/algorithms/stability.h"

namespace starling::algorithms {

// Push-Pull (AB): gradient tracking on a directed graph. Nodes pull models with rows that sum to
// one, and push gradients with columns that sum to one.
//
//   x_{t+1} = R (x_t - eta y_t),      R = C with each row divided by its sum
//   y_{t+1} = C y_t + grad f(x_{t+1}) - grad f(x_t),      y_0 = grad f(x_0)
//
// A last entry of 1 in the vector that C mixes gives the row's sum.
//
// Invariant  sum over nodes of y_t = sum over nodes of grad f_i(x_t), in every step.
// Mixes      2 vectors per step, of d + 1 and of d, both at once.
// Keeps      x, y, g: 3d per node.
// Requires   a strongly connected graph, C with a positive diagonal.
// Source     [PuEtAl2021], [XinKhan2018]. Departure: R follows from C, so a node needs one set of
//            weights only. push_diging divides by weights that may become small; this does not.
template <class Real>
Program push_pull(Context<Real>& self) {
  auto& x = self.state("x");
  auto& y = self.state("y");
  auto& g = self.state("g");
  const Eigen::Index d = x.size();
  Vector<Real> z(self.pool(), d + 1);
  if (self.fresh()) {
    g = co_await self.gradient(x);
    y = g;
  }
  while (co_await self.next_step()) {
    z.head(d) = x - self.step_size() * y;
    z[d] = 1;
    auto mixing_z = self.mix(z);
    auto mixing_y = self.mix(y);
    z = co_await mixing_z;
    x = z.head(d) / z[d];
    const auto previous = g;
    g = co_await self.gradient(x);
    track(self, y, co_await mixing_y, g, previous);
  }
}

extern const AlgorithmEntry push_pull_entry = {
    .name = "push_pull",
    .summary = "gradient tracking on static directed graphs, in longer steps than push_diging",
    .source = "Pu, Shi, Xu & Nedic 2021; Xin & Khan 2018",
    .make_float = push_pull,
    .make_double = push_pull,
    // 0, which is refused, if no stable step moves the model.
    .step_size =
        [](const RunParameters& a) {
          constexpr double kLeastOverlap = 1e-5;
          const PushGains gains = gains_of(a);
          return gains.overlap < kLeastOverlap ? 0 : push_step_size(a) / gains.pull;
        },
    .needs = GraphNeed::column_stochastic,
    .mixes_in_flight = 2,
    .keeps = 3,
    .tracks_gradient = "y",
    .recursion = &tracking_recursion};

}  // namespace starling::algorithms
