#include "consensus/descent/newton_fit.h"

#include "consensus/descent/line_search.h"

namespace starling::descent {

template <class Real>
NewtonFit<Real>::NewtonFit(Context<Real>& self, Fit& shared, Problem problem,
                           std::optional<NodeId> without)
    : fit(shared),
      f(self, shared, std::move(problem), without),
      model(f.problem(), shared),
      stop(f.problem(), shared, Order::hessian) {
  here.keep_in(shared);
  f.use_basis(model.basis());
}

template <class Real>
Task<bool> NewtonFit<Real>::begin(Column x) {
  here = co_await f.start(x, Order::hessian);
  if (f.problem().survival && !here.x.isZero(0)) {
    // Far from the optimum, one row dominates each risk set. The Hessian is then almost 0, and
    // looks like that of collinear columns. So a start must be better than x = 0.
    auto& problem = f.problem();
    const Column zero = problem.feasible(Column::Zero(problem.dimension));
    const Iterate origin = co_await f.at(zero, Order::gradient);
    if (!(here.value + problem.penalty(here.x) <= origin.value + problem.penalty(zero)))
      here = co_await f.start(zero, Order::hessian);
  }
  if (match_mean_count(f.problem(), here)) here = co_await f.at_accepted(here.x, Order::hessian);
  if (model.choose_basis(here)) here = co_await f.at_accepted(here.x, Order::hessian);
  next = model.direction(here);
  stop.judge(here, next);
  co_return true;
}

template <class Real>
Task<bool> NewtonFit<Real>::step() {
  const bool updates = model.may_update() && (stop.falls_fast() || here.x.isZero(0));
  Iterate before;
  const Order order = f.problem().quadratic() || updates || stop.in_last_steps(here, next)
                          ? Order::gradient
                          : Order::hessian;
  const bool moved = co_await line_search(f, here, next, order, Acceptance::armijo, before);
  if (!moved) {
    stop.give_up(here, next);
    co_return false;
  }
  if (updates)
    NewtonModel::update(here.hessian, here.x - before.x, here.gradient - before.gradient);
  if (order == Order::hessian && model.choose_basis(here))
    here = co_await f.at_accepted(here.x, order);
  next = model.direction(here);
  stop.judge(here, next);
  co_return true;
}

template <class Real>
Task<bool> NewtonFit<Real>::solve_from(Column x) {
  constexpr int kMostSteps = 100;
  co_await begin(x);
  for (int steps = 0; fit.verdict == Fit::Verdict::running && steps < kMostSteps; ++steps)
    co_await step();
  co_return fit.verdict == Fit::Verdict::converged;
}

template struct NewtonFit<float>;
template struct NewtonFit<double>;

}  // namespace starling::descent
