#include "consensus/algorithms/registry.h"
#include "consensus/studies/descent/conclusion.h"

namespace starling::algorithms {

namespace {

// Newton's method on the global objective. Exact sums give every node the same f, g and H, so all
// take the same step, as one machine with all rows would.
//
//   (f, g, H) = sum_i pi_i (f_i, grad f_i, Hessian f_i)(x_t)
//   p         = argmin  g . p + p^T H p / 2 + l1 |x_t + p|   within the bounds
//   x_{t+1}   = x_t + a p,     a = 1, or shorter until Armijo's rule holds
//
// Invariant  all nodes hold the same bits of x.
// Mixes      one sum of d (d + 3) / 2 values for each trial point. A Hessian that has hardly
//            changed is kept instead, and a costly one is updated while the fit converges fast.
// Keeps      x, g and H.
template <class Real>
Program newton(Context<Real>& self) {
  auto& x = self.state("x");
  NewtonFit<Real> fit(self, self.fit(), problem_of(self));
  if (self.fresh()) {
    const Column start = x.template cast<double>();
    co_await fit.begin(start);
  } else {
    fit.resume();
  }
  for (;;) {
    co_await conclude(self, fit);
    x = fit.here.x.template cast<Real>();
    const bool goes_on = co_await self.next_step();
    if (!goes_on) break;
    co_await fit.step();
  }
}

}  // namespace

extern const AlgorithmEntry newton_entry = {
    .name = "newton",
    .summary = "Newton's method on exact sums of gradient and Hessian",
    .source = "Newton and Raphson",
    .make_float = newton<float>,
    .make_double = newton<double>,
    .step_size = [](const RunParameters&) { return 1.0; },
    .needs = GraphNeed::doubly_stochastic,
    .sums = AlgorithmEntry::Sums::hessians,
    .ends_by_itself = true,
    .mini_batches = false,
    .nonsmooth = true,
    .step_schedules = false,
    .gradients = 0,
    .keeps = 2,
    .gradient_at = {},
};

}  // namespace starling::algorithms
