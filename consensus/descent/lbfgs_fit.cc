#include "consensus/descent/lbfgs_fit.h"

#include "consensus/descent/gap_bound.h"
#include "consensus/descent/line_search.h"

namespace starling::descent {

template <class Real>
LbfgsFit<Real>::LbfgsFit(Context<Real>& self, Fit& shared, Problem problem)
    : fit(shared),
      f(self, shared, std::move(problem)),
      pairs(f.problem(), self.constants().size, shared),
      stop(f.problem(), shared, Order::gradient),
      self_(self),
      data_(self.data()),
      preconditioner_(f.problem(), data_, shared),
      timer_(f.problem(), self.parameters(), shared) {
  here.keep_in(shared);
  pairs.use_preconditioner(preconditioner_);
}

template <class Real>
Task<bool> LbfgsFit<Real>::begin(Column x) {
  ColumnScales scales = co_await f.column_scales();
  co_return co_await begin(std::move(x), std::move(scales));
}

template <class Real>
Task<bool> LbfgsFit<Real>::begin(Column x, ColumnScales scales) {
  pairs.set_scales(std::move(scales));
  here = co_await f.start(std::move(x), Order::gradient, f.problem().has_short_messages);
  pairs.find_direction(here, next);
  stop.judge(here, next);
  look_for_proof(false);
  co_return true;
}

template <class Real>
Task<bool> LbfgsFit<Real>::step() {
  const bool moved =
      co_await line_search(f, here, next, Order::gradient, Acceptance::wolfe, before_);
  if (moved) {
    pairs.advance(here, before_, next);
    stop.judge(here, next);
  } else if (is_short() && std::isfinite(here.value)) {
    co_await use_all_bits();
  } else if (pairs.empty() || !std::isfinite(here.value) || stop.near_optimum(here, next)) {
    stop.give_up(here, next);
  } else {
    pairs.clear();  // they may mislead: try the gradient alone
    pairs.find_direction(here, next);
  }
  look_for_proof(moved);
  if (fit.verdict != Fit::Verdict::running && moved && is_short()) {
    go_on();
    co_await use_all_bits();
    stop.judge(here, next);
    look_for_proof(moved);
  }
  if (moved && fit.verdict == Fit::Verdict::running) co_await renew_preconditioner_if_due();
  co_return moved;
}

template <class Real>
Task<bool> LbfgsFit<Real>::renew_preconditioner_if_due() {
  auto plan = timer_.due_plan(here, next);
  if (!plan) co_return false;
  auto renewing = preconditioner_.renew(self_, *plan, pairs.scales(), here.x);
  const bool is_new = co_await renewing;
  if (!is_new) co_return false;
  pairs.trust_preconditioner();
  pairs.find_direction(here, next);
  if (preconditioner_.needs_all_bits()) co_await use_all_bits();
  co_return true;
}

template <class Real>
Task<bool> LbfgsFit<Real>::use_all_bits() {
  if (!is_short()) co_return false;
  here = co_await f.at_accepted(here.x, Order::gradient);
  if (std::isfinite(here.value)) pairs.find_direction(here, next);
  co_return true;
}

template <class Real>
void LbfgsFit<Real>::look_for_proof(bool has_moved) {
  constexpr double kNear = 1e5;  // times the target
  const Problem& problem = f.problem();
  if (!problem.confirms) return;
  if (fit.verdict == Fit::Verdict::running && may_end_by_proof(problem, data_, here, next)) {
    stop.accept(here, next);
    fit.is_confirmed = true;
    return;
  }
  if (fit.verdict != Fit::Verdict::converged) return;
  fit.is_confirmed = is_proven(problem, data_, here);
  if (fit.is_confirmed || !has_moved || stop.stagnates() || !is_proven(problem, data_, here, kNear))
    return;
  go_on();
}

template <class Real>
void LbfgsFit<Real>::go_on() {
  fit.verdict = Fit::Verdict::running;
  fit.is_confirmed = false;
  fit.note.clear();
  fit.findings = nullptr;
}

template struct LbfgsFit<float>;
template struct LbfgsFit<double>;

}  // namespace starling::descent
