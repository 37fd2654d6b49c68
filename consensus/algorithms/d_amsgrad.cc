#include "consensus/algorithms/building_blocks.h"

namespace starling::algorithms {

// Decentralized AMSGrad. The nodes track the mean of their second moments. With its own moment,
// each node would scale its objective differently, and the run would minimize another sum.
//
//   m_t = b_1 m_{t-1} + (1 - b_1) g_t,   v_t = b_2 v_{t-1} + (1 - b_2) g_t^2,   g_t = grad f(x_t)
//   h_t = max(h_{t-1}, v_t),             u_t = W u_{t-1} + h_t - h_{t-1}
//   x_{t+1} = W x_t - eta m_t / sqrt(max(u_t, eps))       b_1, b_2, eps: of shared.optimizer
//
// Invariant  mean over nodes of u_t = mean over nodes of h_t, in every step.
// Limit      biased, at a distance of O(eta) from the optimum.
// Mixes      2 vectors of d per step, both at once, while the gradient is computed.
// Keeps      x, m, v, h, u: 5d per node.
// Source     [ChenEtAl2021]. Departure: u_t counts as at least v_t / n, because a mix with negative
//            weights could take it below 0. The mean of h is never smaller.
template <class Real>
Program d_amsgrad(Context<Real>& self) {
  auto& x = self.state("x");
  auto& m = self.state("m");
  auto& v = self.state("v");
  auto& h = self.state("h");
  auto& u = self.state("u");
  const OptimizerSettings o = self.parameters().optimizer;
  const Real b_1 = static_cast<Real>(o.beta_1), b_2 = static_cast<Real>(o.beta_2);
  const Real eps = static_cast<Real>(o.epsilon);
  const Real n = static_cast<Real>(self.parameters().matrix.graph.nodes());
  while (co_await self.next_step()) {
    auto mixing_x = self.mix(x);
    auto mixing_u = self.mix(u);
    auto gradient = self.gradient(x);
    const auto& g = co_await gradient;
    m = b_1 * m + (1 - b_1) * g;
    v = b_2 * v + (1 - b_2) * g.cwiseAbs2();
    const auto previous = h;
    h = h.cwiseMax(v);
    track(self, u, co_await mixing_u, h, previous);
    x = co_await mixing_x;
    x -= self.step_size() * m.cwiseQuotient(u.cwiseMax(v / n).cwiseMax(eps).cwiseSqrt());
  }
}

extern const AlgorithmEntry d_amsgrad_entry = {
    .name = "d_amsgrad",
    .summary = "AMSGrad whose nodes track their mean second moment; biased",
    .source = "Chen, Karimi, Zhao & Li 2021",
    .make_float = d_amsgrad,
    .make_double = d_amsgrad,
    .step_size = [](const RunParameters&) { return 1e-3; },
    .needs = GraphNeed::doubly_stochastic,
    .exact = false,
    .adaptive = true,
    .mixes_in_flight = 2,
    .keeps = 5,
    .gradient_at = {},
    .tracks_gradient = "u",
    .tracked = "h"};

}  // namespace starling::algorithms
