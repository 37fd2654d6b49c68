#include <algorithm>
#include <cmath>

#include "consensus/algorithms/building_blocks.h"
#include "consensus/algorithms/stability.h"

namespace starling::algorithms {

// Solves  hess f_i(x) D = y  by conjugate gradients, to 1 % and with at most 100 gradients:
//   hess f_i(x) p = (grad f_i(x + h p) - g) / h,      g = grad f_i(x),  h small
template <class Real>
Task<Vector<Real>> newton_direction(Context<Real>& self, const Vector<Real>& x,
                                    const Vector<Real>& g, const Vector<Real>& y) {
  auto& start = x;
  const double reach = std::sqrt(Eigen::NumTraits<Real>::epsilon() * (1 + self.dot(x, x)));
  Vector<Real> direction = self.evaluate(0 * y), rest = y, p = y;
  double square = self.dot(rest, rest);
  const double enough = 1e-4 * square;
  for (int left = 100; left > 0 && square > enough; --left) {
    const Real h = static_cast<Real>(reach / std::sqrt(self.dot(p, p)));
    auto gradient = self.full_gradient(start + h * p);
    const auto& ahead = co_await gradient;
    const auto product = self.evaluate((ahead - g) / h);
    const Real length = static_cast<Real>(square / self.dot(p, product));
    direction += length * p;
    rest -= length * product;
    const double next = self.dot(rest, rest);
    p = rest + static_cast<Real>(next / square) * p;
    square = next;
  }
  co_return std::move(direction);
}

// Network-GIANT: gradient tracking along the Newton direction of each node.
//
//   x_{t+1} = W (x_t - eta D_t),      hess f_i(x_i) D_i = y_i
//   y_{t+1} = W y_t + grad f(x_{t+1}) - grad f(x_t),      y_0 = grad f(x_0)
//
// Invariant  mean over nodes of y_t = mean over nodes of grad f_i(x_t), in every step.
// Requires   mu > 0, and nodes with similar Hessians, as with rows that are distributed at random.
//            Then kappa hardly matters. Otherwise it may diverge.
// Mixes      2 vectors of d per step, both at once.
// Keeps      x, y, g: 3d per node.
// Source     [MaritanEtAl2023]. Departure: conjugate gradients instead of an exact inverse.
template <class Real>
Program network_giant(Context<Real>& self) {
  auto& x = self.state("x");
  auto& y = self.state("y");
  auto& g = self.state("g");
  if (self.fresh()) {
    g = co_await self.full_gradient(x);
    y = g;
  }
  while (co_await self.next_step()) {
    const auto direction = co_await newton_direction(self, x, g, y);
    auto mixing_x = self.mix(x - self.step_size() * direction);
    auto mixing_y = self.mix(y);
    x = co_await mixing_x;
    const auto previous = g;
    g = co_await self.full_gradient(x);
    track(self, y, co_await mixing_y, g, previous);
  }
}

// (x, u), u = y - h x. Only the ratios of the curvatures matter.
const Recursion network_giant_recursion = {
    2, Recursion::Last::zero_mean,
    [](const RunParameters& a, LinearCluster& c) {
      auto& [x, u, unused] = c.states;
      const LinearCluster::Block h = (c.h / a.constants.smoothness).max(1 / a.curvature_ratio);
      const LinearCluster::Block g = h * x, y = u + g;
      x = c.mix(x - a.step_size * y / h);
      u = c.mix(y) - g;
    },
    Recursion::Follows::own};

extern const AlgorithmEntry network_giant_entry = {
    .name = "network_giant",
    .summary = "Newton's method for similar data on all nodes; needs strong convexity",
    .source = "Maritan, Sharma, Schenato & Dey 2023",
    .make_float = network_giant,
    .make_double = network_giant,
    .step_size = [](const RunParameters& a) { return std::min(0.05, (1 - a.mix.high) / 2); },
    .needs = GraphNeed::doubly_stochastic,
    .mini_batches = false,
    .convexity = &Constants::strong_convexity,
    .gradients = 0,
    .mixes_in_flight = 2,
    .keeps = 3,
    .gradient_at = {},
    .tracks_gradient = "y",
    .recursion = &network_giant_recursion};

}  // namespace starling::algorithms
