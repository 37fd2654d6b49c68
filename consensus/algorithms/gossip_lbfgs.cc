#include "consensus/algorithms/registry.h"
#include "consensus/descent/tracked_fit.h"
#include "consensus/descent/used_columns.h"

namespace starling::algorithms {

namespace {

// L-BFGS on tracked gradients. Each node has its own copy of x, of the tracker s and of the pairs.
//
//   z_{t+1} = x_t - a H_t s_t
//   x_{t+1} = W z_{t+1}
//   s_{t+1} = W (s_t + grad f(z_{t+1}) - grad f(z_t))
//   H_{t+1}   from the node's last 5 to 30 pairs  (x_{t+1} - x_t,  s_{t+1} - s_t)
//
// The errors of the mixes shrink with the steps, so the copies stay close enough for their pairs to
// agree. Where passes cost more than hops, and after a remedy, the gradients are those at x instead
// of z. tracked_fit.h chooses a, and ends the fit.
//
// Invariant  mean over nodes of s_t = mean over nodes of grad f_i(z_t), in every step.
// Mixes      2 vectors of d per step, at the same time; with gradients at x, one after the other.
// Keeps      x, z, s, the node's own gradient, the best x, the pairs and the copies: at most 72 d.
// Source     [LiuNocedal1989] on the tracker of [QuLi2018]. No proof of convergence is known.
template <class Real>
Program gossip_lbfgs(Context<Real>& self) {
  auto& x = self.state("x");
  co_await find_used_columns(self, self.fresh());
  TrackedFit<Real> fit(self);
  co_await fit.begin();
  fit.problem().widen(fit.here.x, x);
  while (co_await self.next_step()) {
    co_await fit.step();
    fit.problem().widen(fit.here.x, x);
  }
}

}  // namespace

extern const AlgorithmEntry gossip_lbfgs_entry = {
    .name = "gossip_lbfgs",
    .summary = "L-BFGS on tracked gradients; needs no step size; also for changing graphs",
    .source = "Liu & Nocedal 1989; Qu & Li 2018",
    .make_float = gossip_lbfgs<float>,
    .make_double = gossip_lbfgs<double>,
    .step_size = [](const RunParameters&) { return 1.0; },
    .needs = GraphNeed::doubly_stochastic,
    .ends_by_itself = true,
    .mini_batches = false,
    .nonsmooth = true,
    .step_schedules = false,
    .mixes_in_flight = 2,
    .keeps = 72,
    .gradient_at = {},
};

}  // namespace starling::algorithms
