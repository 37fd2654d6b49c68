#include "consensus/studies/descent/conclusion.h"

#include "consensus/studies/descent/fit_totals.h"
#include "consensus/studies/descent/sandwich.h"
#include "consensus/studies/descent/validation.h"

namespace starling::descent {

namespace {

// Returns whether `here` has the Hessian of its x.
template <class Real>
Task<bool> renew_hessian(NewtonFit<Real>& newton) {
  auto& problem = newton.f.problem();
  if (problem.quadratic()) co_return true;
  const bool steps = problem.stop.names_target() && newton.fit.findings->escape.size() == 0;
  const Column x = problem.feasible(newton.here.x + (steps ? 1.0 : 0.0) * newton.next.step);
  Iterate there = co_await newton.f.at(x, Order::hessian);
  if (!(there.value <= newton.here.value + newton.f.noise(newton.here))) co_return false;
  newton.here = std::move(there);
  newton.fit.value = newton.here.value;
  newton.fit.gradient_norm = length_of(newton.here.gradient);
  co_return true;
}

}  // namespace

template <class Real>
Task<bool> conclude(Context<Real>& self, NewtonFit<Real>& newton) {
  auto& problem = newton.f.problem();
  if (!newton.fit.findings) co_return false;
  Findings found = *newton.fit.findings;
  bool inverts = !problem.penalized() && (found.escape.size() == 0 || found.value > kSeparatedLoss);
  if (inverts) inverts = co_await renew_hessian(newton);
  if (!problem.penalized() || problem.quadratic() || problem.survival)
    found.totals = co_await sum_totals(self, problem, newton.here.x);
  Column meat;
  if (inverts && problem.sandwich) {
    meat = co_await sum_meat(self, problem, newton.here, newton.model.basis(), *found.totals);
    inverts = meat.size() > 0;
  }
  if (inverts) newton.model.invert(newton.here, std::move(meat), found);
  if (problem.validates) co_await validate(self, newton.here.x, found);
  newton.fit.findings = std::make_shared<Findings>(std::move(found));
  co_return true;
}

template Task<bool> conclude(Context<float>&, NewtonFit<float>&);
template Task<bool> conclude(Context<double>&, NewtonFit<double>&);

}  // namespace starling::descent
