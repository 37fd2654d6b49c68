#include "consensus/descent/final_hessian.h"

namespace starling::descent {

template <class Real>
Task<bool> invert_final_hessian(GlobalObjective<Real>& f, const NewtonModel& model, Iterate& here,
                                const Direction& next, Fit& fit) {
  auto& problem = f.problem();
  if (!fit.findings || fit.findings->escape.size() > 0 || problem.l2 > 0 || !problem.smooth())
    co_return false;
  if (!problem.quadratic()) {
    const Column x = problem.feasible(next.from(here.x, problem.stop.names_target() ? 1 : 0));
    Iterate there = co_await f.at(x, Order::hessian);
    if (!(there.value <= here.value + f.noise(here))) co_return false;
    here = std::move(there);
    fit.value = here.value;
    fit.gradient_norm = length_of(here.gradient);
  }
  fit.findings = std::make_shared<Findings>(model.findings(here));
  co_return true;
}

template Task<bool> invert_final_hessian(GlobalObjective<float>&, const NewtonModel&, Iterate&,
                                         const Direction&, Fit&);
template Task<bool> invert_final_hessian(GlobalObjective<double>&, const NewtonModel&, Iterate&,
                                         const Direction&, Fit&);

}  // namespace starling::descent
