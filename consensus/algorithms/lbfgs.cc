#include "consensus/algorithms/registry.h"
#include "consensus/descent/used_columns.h"
#include "consensus/descent/working_set_fit.h"

namespace starling::algorithms {

namespace {

// L-BFGS on the global objective. Exact sums give every node the same f and g, so all keep the same
// pairs and take the same step.
//
//   (f, g_t) = sum_i pi_i (f_i, grad f_i)(x_t)
//   x_{t+1}  = x_t - a H_t g_t,     a by Wolfe's conditions
//   H_{t+1}  from the last 5 to 30 pairs  s = x_{t+1} - x_t,  y = g_{t+1} - g_t
//
// Invariant  all nodes hold the same bits of x.
// Mixes      one sum of d values for each trial point.
// Keeps      x, g and the pairs: at most 62 d.
// Source     [LiuNocedal1989]. Departures: l1 and bounds (curvature_pairs.h), a sampled
//            Hessian (preconditioner.h), and working sets (working_set_fit.h).
template <class Real>
Program global_lbfgs(Context<Real>& self) {
  auto& x = self.state("x");
  auto finding = find_used_columns(self, self.fresh());
  co_await finding;
  WorkingSetFit<Real> fit(self, x);
  co_await fit.begin();
  while (co_await self.next_step()) co_await fit.step();
}

}  // namespace

extern const AlgorithmEntry lbfgs_entry = {
    .name = "lbfgs",
    .summary = "L-BFGS on exact sums of the gradient",
    .source = "Liu & Nocedal 1989",
    .make_float = global_lbfgs<float>,
    .make_double = global_lbfgs<double>,
    .step_size = [](const RunParameters&) { return 1.0; },
    .needs = GraphNeed::doubly_stochastic,
    .sums = AlgorithmEntry::Sums::gradients,
    .ends_by_itself = true,
    .mini_batches = false,
    .nonsmooth = true,
    .step_schedules = false,
    .gradients = 0,
    .keeps = 62,
    .gradient_at = {},
};

}  // namespace starling::algorithms
