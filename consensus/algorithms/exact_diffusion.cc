#include <algorithm>

#include "consensus/algorithms/building_blocks.h"
#include "consensus/algorithms/correction.h"

namespace starling::algorithms {

// Exact diffusion (= NIDS for smooth objectives = D2 with a lazy W): dgd_atc without its bias, at
// no extra message. With local steps, E > 1, this is LED (local exact diffusion).
//
//   h_t     = x_t after E times  z <- z - eta grad f_i(z) - y_t / E
//   x_{t+1} = (h_t + W h_t) / 2
//   y_{t+1} = y_t + h_t - x_{t+1},          y_0 = 0
//
// If the objective has terms without a gradient, x_{t+1} also takes their proximal step.
//
// We compute h_t - x_{t+1} as (h_t - W h_t) / 2, which vanishes as the nodes agree. Otherwise every
// step adds the rounding of x_{t+1} to the mean of y (in float, 1e-4 in x after 1500 steps).
//
// Invariant  the mean of y_t is 0, so the mean of x moves by the mean of the local gradients.
// Stable     eta < 2 / L on every graph, for E = 1; a sharp bound.
// Mixes      1 vector of d per step.
// Keeps      x, y: 2d per node.
// Source     [YuanEtAl2019], [LiShiYan2019] Algorithm 1, [Alghunaim2024] for LED,
//            [AlghunaimEtAl2021] for the proximal step. Departure: y replaces the previous psi,
//            which is equivalent. y also survives a switch of the graph, which may change eta.
template <class Real>
Program exact_diffusion(Context<Real>& self) {
  auto& x = self.state("x");
  auto& y = self.state("y");
  Correction correction(self, &y);
  while (co_await self.next_step()) {
    const Real share = Real(1) / static_cast<Real>(self.local_steps());
    const auto h = co_await local_steps(self, x, &y, share);
    auto mixing = correction.mix(h);
    auto&& mixed = co_await mixing;
    const auto apart = correction.apart(h, mixed);
    x = (h + mixed) / Real(2);
    proximal_step(self, x);
    correction.add(apart / Real(2));
    co_await correction.end_step(h);
  }
}

extern const AlgorithmEntry exact_diffusion_entry = {
    .name = "exact_diffusion",
    .summary =
        "exact, one vector per step, step size independent of the graph; LED with local steps",
    .source = "Yuan, Ying, Zhao & Sayed 2019; Li, Shi & Yan 2019; Alghunaim 2024",
    .make_float = exact_diffusion,
    .make_double = exact_diffusion,
    // Local paths longer than 2.5 / L cost more steps than they save.
    .step_size =
        [](const RunParameters& a) {
          return std::min(1.0, 2.5 / a.local_steps) / a.constants.smoothness;
        },
    .needs = GraphNeed::symmetric_static,
    .codecs = true,
    .nonsmooth = true,
    .local_steps = true,
    .optimizers = AlgorithmEntry::TakesOptimizers::linear,
    .keeps = 2,
    .late_step_factor = 0.5,
    .zero_mean = "y",
    // (x, y):  h = kept x - shifted y / E,  x+ = (1 + w) h / 2,  y+ = y + (1 - w) h / 2
    .modes = StepModes{
        .mixes = 1, .beside_gradient = 0, .step = [](const RunParameters& a, double w, double l) {
          const auto [kept, shifted] = local_path(a, l);
          const double s = shifted / a.local_steps;
          return mode_matrix(2, {(1 + w) / 2 * kept, -(1 + w) / 2 * s,  //
                                 (1 - w) / 2 * kept, 1 - (1 - w) / 2 * s});
        }}};

}  // namespace starling::algorithms
