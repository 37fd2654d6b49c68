#include "consensus/algorithms/building_blocks.h"
#include "consensus/algorithms/stability.h"
#include "consensus/optimizers/optimizer.h"

namespace starling::algorithms {

// Gradient tracking, semi adapt-then-combine: each node follows an estimate of the average
// gradient, not its own gradient.
//
//   x_{t+1} = W (x_t - eta y_t)      with an optimizer: W (its step from x_t along y_t)
//   y_{t+1} = W y_t + grad f(x_{t+1}) - grad f(x_t),      y_0 = grad f(x_0)
//
// With a codec, this is BEER [ZhaoEtAl2022], except that the step precedes the mix.
//
// Invariant  mean over nodes of y_t = mean over nodes of grad f_i(x_t), in every step (pi-means if
//            W is pi-reversible).
// Mixes      2 vectors of d per step, both at once.
// Keeps      x, y, g: 3d per node.
// Source     [QuLi2018], [XuEtAl2015]. Departure: none.
template <class Real>
Program gradient_tracking(Context<Real>& self) {
  auto& x = self.state("x");
  auto& y = self.state("y");
  auto& g = self.state("g");
  if (self.fresh()) {
    g = co_await self.gradient(x);
    y = g;
  }
  while (co_await self.next_step()) {
    const auto z = descend(self, x, y);
    auto mixing_x = self.mix(z);
    auto mixing_y = self.mix(y);
    x = co_await mixing_x;
    const auto previous = g;
    g = co_await self.gradient(x);
    track(self, y, co_await mixing_y, g, previous);
  }
}

extern const AlgorithmEntry gradient_tracking_entry = {
    .name = "gradient_tracking",
    .summary = "follows the average gradient; also for changing graphs",
    .source = "Qu & Li 2018",
    .make_float = gradient_tracking,
    .make_double = gradient_tracking,
    .step_size = tracking_step_size,
    .needs = GraphNeed::doubly_stochastic,
    .codecs = true,
    .coarse_codecs = true,
    .optimizers = AlgorithmEntry::TakesOptimizers::any,
    .mixes_in_flight = 2,
    .keeps = 3,
    .tracks_gradient = "y",
    // (x, u), u = y - l x:  x+ = w (x - eta (u + l x)),  u+ = w (u + l x) - l x
    .modes = StepModes{.mixes = 2,
                       .beside_gradient = 1,
                       .step =
                           [](const RunParameters& a, double w, double l) {
                             return mode_matrix(
                                 2, {w * (1 - a.step_size * l), -w * a.step_size, l * (w - 1), w});
                           }},
    .recursion = &tracking_recursion};

}  // namespace starling::algorithms
