#include "consensus/algorithms/building_blocks.h"
#include "consensus/algorithms/correction.h"
#include "consensus/algorithms/stability.h"

namespace starling::algorithms {

// K-GT, gradient tracking with local steps (= decentralized SCAFFOLD): every local step is
// corrected by c_i, which converges to the mean gradient minus the own one.
//
//   z_0 = x_t,  z_{e+1} = z_e - eta (grad f_i(z_e) + c_t),      e = 0 .. E - 1
//   v_t     = (x_t - z_E) / (E eta)
//   x_{t+1} = W x_t - E eta W v_t
//   c_{t+1} = c_t - v_t + W v_t,      c_0 = 0
//
// Invariant  the mean of c_t is 0, so the mean of x moves by the mean of all local gradients. With
//            E = 1 this is gradient_tracking in other coordinates.
// Mixes      2 vectors of d per step; x is in flight during the local steps.
// Keeps      x, c: 2d per node.
// Source     [LiuEtAl2023]. Departure: the outer step size is 1, and c = 0 at the start, which
//            needs no message.
template <class Real>
Program k_gt(Context<Real>& self) {
  auto& x = self.state("x");
  auto& c = self.state("c");
  while (co_await self.next_step()) {
    const Real eta = self.step_size(), path = eta * static_cast<Real>(self.local_steps());
    auto mixing_x = self.mix(x);
    const auto z = co_await local_steps(self, x, &c, eta);
    const auto v = self.evaluate((x - z) / path);
    auto mixing_v = self.mix(v);
    const auto& mixed = co_await mixing_v;
    x = co_await mixing_x;
    x -= path * mixed;
    accumulate(self, c, mixed - v);
    fade_copy_of_tracker(self);
  }
}

// E local steps count as one step of their whole length.
const Recursion k_gt_recursion = {
    2, Recursion::Last::zero_mean, [](const RunParameters& a, LinearCluster& c) {
      auto& [x, correction, unused] = c.states;
      const LinearCluster::Block v = c.h * x + correction, mixed = c.mix(v);
      x = c.mix(x) - a.step_size * a.local_steps * mixed;
      correction += mixed - v;
    }};

extern const AlgorithmEntry k_gt_entry = {
    .name = "k_gt",
    .summary = "gradient tracking with local steps; also for changing graphs",
    .source = "Liu, Lin, Koloskova & Stich 2023",
    .make_float = k_gt,
    .make_double = k_gt,
    // The path of E steps is as long as one step of gradient_tracking. The safe step size
    // 0.3 / (E L) needs three times as many steps on graphs that mix well.
    .step_size = [](const RunParameters& a) { return tracking_step_size(a) / a.local_steps; },
    .needs = GraphNeed::doubly_stochastic,
    .codecs = true,
    .local_steps = true,
    .optimizers = AlgorithmEntry::TakesOptimizers::linear,
    .mixes_in_flight = 2,
    .keeps = 2,
    .zero_mean = "c",
    // (x, c):  z = kept x - eta shifted c,  v = (x - z) / (E eta),  x+ = w z,  c+ = c - (1 - w) v
    .modes = StepModes{.mixes = 2,
                       .beside_gradient = 1,
                       .step =
                           [](const RunParameters& a, double w, double l) {
                             const auto [kept, shifted] = local_path(a, l);
                             const double path = a.step_size * a.local_steps;
                             return mode_matrix(2, {w * kept, -w * a.step_size * shifted,  //
                                                    -(1 - w) * (1 - kept) / path,
                                                    1 - (1 - w) * shifted / a.local_steps});
                           },
                       .same_as = "gradient_tracking"},
    .recursion = &k_gt_recursion};

}  // namespace starling::algorithms
