#include "consensus/descent/confirmation.h"

#include "consensus/studies/descent/conclusion.h"
#include "consensus/studies/descent/fit_totals.h"

namespace starling::descent {

namespace {

// Bounds of (F - F*) / F that need no Hessian, and that suffice if there is none. The bound from l1
// is only linear in the gradient, so it is far too large.
constexpr double kProvenGap = 1e-8, kProvenNarrowGap = 1e-4, kTolerableGap = 1e-3;

constexpr const char* kUnconfirmed =
    "lbfgs cannot confirm its optimum, and a Hessian is too costly: coefficients may be far off if "
    "columns almost depend on each other; use \"newton\", or a larger shared.objective.l2";

// With the shortest subgradient g, and for a given intercept:
//
//   by l2   F - F* <= sum_k g_k^2 / (2 l2 penalty_k)
//   by l1   F - F* <= g . (x - x*) <= sum_k |g_k x_k| + F max_k |g_k| / l1_k
double relative_gap(const Problem& problem, const starling_data& data, const Iterate& here) {
  const Column g = problem.subgradient(here.x, here.gradient);
  const double value = here.value + problem.penalty(here.x);
  double by_l2 = 0, moved = 0, steepest = 0;
  for (Index k = 0; k < problem.dimension - (problem.intercept ? problem.outputs : 0); ++k) {
    if (g[k] == 0) continue;
    by_l2 +=
        g[k] * g[k] / (2 * problem.l2 * (data.penalty ? data.penalty[k / problem.outputs] : 1));
    moved += std::abs(g[k] * here.x[k]);
    steepest = std::max(steepest, std::abs(g[k]) / (problem.smooth() ? 0 : problem.l1[k]));
  }
  return value > 0 ? std::min(by_l2 / value, moved / value + steepest) : 0;
}

void set_doubt(Fit& fit, const std::string& doubt) {
  Findings found = *fit.findings;
  found.doubt = fit.note = doubt;
  fit.findings = std::make_shared<Findings>(std::move(found));
}

// Returns whether Newton's method has converged. Otherwise nothing changes.
template <class Real>
Task<bool> finish_by_newton(Context<Real>& self, Iterate& here) {
  Fit own;
  NewtonFit<Real> newton(self, own);
  const bool converged = co_await newton.solve_from(here.x);
  if (!converged) co_return false;
  co_await conclude(self, newton);
  here = std::move(newton.here);
  Fit& fit = self.fit();
  fit.verdict = own.verdict;
  fit.note = own.note;
  fit.value = own.value;
  fit.gradient_norm = own.gradient_norm;
  fit.findings = own.findings;
  co_return true;
}

}  // namespace

bool is_confirmed_by_penalty(const Problem& problem, const starling_data& data,
                             const Iterate& here) {
  return problem.penalized() && relative_gap(problem, data, here) <= kTolerableGap;
}

template <class Real>
Task<bool> confirm_optimum(Context<Real>& self, const Problem& problem, Iterate& here, bool moved) {
  Fit& fit = self.fit();
  if (!problem.linear || !std::isfinite(here.value)) co_return false;
  const bool replaces_newton = problem.newton_from > 0;
  const bool is_slow =
      fit.verdict == Fit::Verdict::running && self.step() + 1 == problem.newton_from;
  if (is_slow || (replaces_newton && fit.verdict == Fit::Verdict::failed)) {
    const bool finished = co_await finish_by_newton(self, here);
    co_return finished;
  }
  if (fit.verdict == Fit::Verdict::running) co_return false;
  const bool checks = !problem.stop.names_target() || problem.validates;
  const double gap = checks && fit.findings && problem.penalized()
                         ? relative_gap(problem, self.data(), here)
                         : INFINITY;
  const bool proven = gap <= problem.by_precision(kProvenGap, kProvenNarrowGap);
  if (!problem.validates && (proven || !checks)) {
    if (replaces_newton && problem.quadratic()) {  // as Newton's method would have reported them
      Findings found = *fit.findings;
      found.totals = co_await sum_totals(self, problem, here.x);
      fit.findings = std::make_shared<Findings>(std::move(found));
    }
    co_return checks;
  }
  if (moved && gap <= kTolerableGap && self.step() + 1 < problem.newton_from) {
    fit.verdict = Fit::Verdict::running;
    fit.note.clear();
    fit.findings = nullptr;
    co_return false;
  }
  if (problem.affords_hessian) {
    const bool finished = co_await finish_by_newton(self, here);
    if (finished) co_return true;
  }
  if (fit.findings && fit.note.empty() && !(gap <= kTolerableGap)) set_doubt(fit, kUnconfirmed);
  co_return true;
}

template Task<bool> confirm_optimum(Context<float>&, const Problem&, Iterate&, bool);
template Task<bool> confirm_optimum(Context<double>&, const Problem&, Iterate&, bool);

}  // namespace starling::descent
