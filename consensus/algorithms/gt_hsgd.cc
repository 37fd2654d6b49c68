#include "consensus/algorithms/building_blocks.h"
#include "consensus/algorithms/stability.h"

namespace starling::algorithms {

// GT-HSGD (decentralized STORM): gradient tracking of an estimate v whose noise shrinks with the
// steps, because each mini-batch also corrects the past.
//
//   x_{t+1} = W (x_t - eta y_t)
//   v_{t+1} = grad f(x_{t+1}; B) + b (v_t - grad f(x_t; B)),      B the same mini-batch in both
//   y_{t+1} = W y_t + v_{t+1} - v_t,      y_0 = v_0 = grad f(x_0),  b = shared.optimizer.momentum
//
// Invariant  mean over nodes of y_t = mean over nodes of v_t, in every step. With gradients of all
//            rows, v_t = grad f(x_t), and this is gradient_tracking.
// Mixes      2 vectors of d per step, both at once. Two gradients per step.
// Keeps      x, y, v: 3d per node.
// Source     [XinKhanKar2021]. Departure: y is mixed before the new v arrives, as in
//            gradient_tracking.
template <class Real>
Program gt_hsgd(Context<Real>& self) {
  auto& x = self.state("x");
  auto& y = self.state("y");
  auto& v = self.state("v");
  if (self.fresh()) {
    v = co_await self.full_gradient(x);
    y = v;
  }
  const Real b = static_cast<Real>(self.parameters().optimizer.momentum);
  while (co_await self.next_step()) {
    auto mixing_x = self.mix(x - self.step_size() * y);
    auto mixing_y = self.mix(y);
    const auto x_previous = x;
    const auto v_previous = v;
    x = co_await mixing_x;
    auto gradient = self.gradient(x);
    const auto& g = co_await gradient;
    auto gradient_before = self.gradient_of_same_rows(x_previous);
    v = g + b * (v_previous - (co_await gradient_before));
    track(self, y, co_await mixing_y, v, v_previous);
  }
}

extern const AlgorithmEntry gt_hsgd_entry = {
    .name = "gt_hsgd",
    .summary = "gradient tracking with less noise of mini-batches, for twice the gradients",
    .source = "Xin, Khan & Kar 2021",
    .make_float = gt_hsgd,
    .make_double = gt_hsgd,
    .step_size = tracking_step_size,
    .needs = GraphNeed::doubly_stochastic,
    .codecs = true,
    .reads_all_rows = true,
    .gradients = 2,
    .mixes_in_flight = 2,
    .keeps = 3,
    .needs_secants = true,
    .tracks_gradient = "y",
    .tracked = "v",
    .recursion = &tracking_recursion};

}  // namespace starling::algorithms
