#include "consensus/algorithms/registry.h"
#include "consensus/descent/confirmation.h"
#include "consensus/descent/curvature_pairs.h"
#include "consensus/descent/line_search.h"
#include "consensus/descent/stopping_rule.h"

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
// Source     [LiuNocedal1989]. Departure: l1 and bounds (curvature_pairs.h), and a check of
//            the end (confirmation.h).
template <class Real>
Program global_lbfgs(Context<Real>& self) {
  auto& x = self.state("x");
  GlobalObjective<Real> f(self, self.fit());
  CurvaturePairs pairs(f.problem(), self.constants().size, self.fit());
  StoppingRule stop(f.problem(), self.fit(), Order::gradient);
  Iterate here, before;
  here.keep_in(self.fit());

  if (self.fresh()) {
    ColumnScales scales = co_await f.column_scales();
    pairs.set_scales(std::move(scales));
    Column start = x.template cast<double>();
    here = co_await f.start(std::move(start), Order::gradient);
  }
  Direction p;
  pairs.find_direction(here, p);
  if (self.fresh()) stop.judge(here, p);
  co_await confirm_optimum(self, f.problem(), here, /*moved=*/false);
  x = here.x.cast<Real>();

  while (co_await self.next_step()) {
    const bool moved = co_await line_search(f, here, p, Order::gradient, Acceptance::wolfe, before);
    if (moved) {
      pairs.advance(here, before, p);
      stop.judge(here, p);
    } else if (pairs.empty() || !std::isfinite(here.value) || stop.near_optimum(here, p)) {
      stop.give_up(here, p);
    } else {
      pairs.clear();  // they may mislead: try the gradient alone
      pairs.find_direction(here, p);
    }
    if (const Column units = stop.take_units(); units.size() > 0) {
      pairs.restart_in(units);
      pairs.find_direction(here, p);
    }
    co_await confirm_optimum(self, f.problem(), here, moved);
    x = here.x.cast<Real>();
  }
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
