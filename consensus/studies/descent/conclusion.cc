#include "consensus/studies/descent/conclusion.h"

#include "consensus/studies/descent/fit_totals.h"
#include "consensus/studies/descent/leverage.h"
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

bool takes_sandwich(const Problem& problem, const std::optional<FitTotals>& totals) {
  return problem.sandwich || (problem.may_take_sandwich && totals &&
                              (totals->has_survey_weights || totals->is_overdispersed));
}

template <class Real>
Task<bool> add_sandwich(Context<Real>& self, NewtonFit<Real>& newton, Findings& found) {
  constexpr Index kMostCheckedParameters = 1024;  // for the leverage, sparse rows become dense
  const Problem& problem = newton.f.problem();
  Column meat = co_await sum_meat(self, problem, newton.here, newton.model.basis(), *found.totals);
  if (meat.size() == 0) co_return false;
  if (problem.dimension <= kMostCheckedParameters) {
    Findings plain;
    newton.model.invert(newton.here, {}, plain);
    found.model_roots = std::move(plain.roots);
  }
  if (!found.model_roots.empty())
    found.lost_roots = co_await sum_lost_variance(self, problem, newton.here.x, found.model_roots);
  newton.model.invert(newton.here, std::move(meat), found);
  co_return true;
}

}  // namespace

template <class Real>
Task<bool> conclude(Context<Real>& self, NewtonFit<Real>& newton) {
  auto& problem = newton.f.problem();
  if (!newton.fit.findings || !problem.loss.is_likelihood()) co_return false;
  Findings found = *newton.fit.findings;
  bool inverts = !problem.penalized() && (found.escape.size() == 0 || found.value > kSeparatedLoss);
  if (inverts) inverts = co_await renew_hessian(newton);
  if (!problem.penalized() || problem.quadratic() || problem.survival)
    found.totals = co_await sum_totals(self, problem, newton.here.x);
  found.is_sandwich = takes_sandwich(problem, found.totals);
  if (inverts && found.is_sandwich) co_await add_sandwich(self, newton, found);
  if (inverts && !found.is_sandwich) newton.model.invert(newton.here, {}, found);
  if (problem.validates) co_await validate(self, newton.here.x, found);
  newton.fit.findings = std::make_shared<Findings>(std::move(found));
  co_return true;
}

template Task<bool> conclude(Context<float>&, NewtonFit<float>&);
template Task<bool> conclude(Context<double>&, NewtonFit<double>&);

}  // namespace starling::descent
