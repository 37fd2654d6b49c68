#include "consensus/descent/stopping_rule.h"

#include <algorithm>

#include "topology/text.h"

namespace starling::descent {

namespace {

// Toward an optimum at infinity, each step of Newton's method divides the decrement by e.
constexpr double kLinearSteps = 6;
constexpr const char* kSeparated =
    "no finite optimum: some columns separate the classes, so their coefficients would grow "
    "without limit; set shared.objective.l2 > 0";

constexpr const char* kOnlyZeros =
    "no finite optimum: some columns separate rows whose counts are all 0, so their coefficients "
    "would grow without limit; set shared.objective.l2 > 0";

constexpr const char* kOrdered =
    "no finite optimum: some columns separate the events from the others at risk, so their "
    "coefficients would grow without limit; set shared.objective.l2 > 0";

}  // namespace

std::string separation_warning(const Problem& problem) {
  return named_warning("separation", problem.counts     ? kOnlyZeros
                                     : problem.survival ? kOrdered
                                                        : kSeparated);
}

StoppingRule::StoppingRule(const Problem& problem, Fit& fit, Order order)
    : problem_(problem), fit_(fit), newton_(order == Order::hessian) {
  fit.keep("stop.value", fit.value);
  fit.keep("stop.gradient_norm", fit.gradient_norm);
  fit.keep("stop.first_x", first_x_);
  fit.keep("stop.largest_x", largest_x_);
  fit.keep("stop.first_value", first_value_);
  fit.keep("stop.largest_norm", largest_norm_);
  fit.keep("stop.least_value", least_value_);
  fit.keep("stop.least_norm", least_norm_);
  fit.keep("stop.last_decrement", last_decrement_);
  fit.keep("stop.rate", rate_);
  fit.keep("stop.close", close_);
  fit.keep("stop.idle", idle_);
  fit.keep("stop.linear", linear_);
}

void StoppingRule::observe(const Iterate& here, const Direction& next) {
  const double penalty = problem_.penalty(here, next), value = fit_.value = here.value + penalty;
  const double norm = fit_.gradient_norm = problem_.subgradient_length(here, next);
  if (first_x_.size() == 0) {
    // The rules for a linear model read neither vector, and it may be wide.
    first_x_ = largest_x_ = here.x.head(problem_.linear ? 1 : here.x.size());
    first_value_ = value;
    least_value_ = least_norm_ = INFINITY;
  }
  if (!problem_.linear) largest_x_ = largest_x_.cwiseMax(here.x.cwiseAbs());
  largest_norm_ = std::max(largest_norm_, norm);
  ++idle_;
  if (value < least_value_ - 16 * problem_.epsilon() * (here.size + penalty)) {
    least_value_ = value;
    idle_ = 0;
  }
  if (norm < 0.9 * least_norm_) {
    least_norm_ = norm;
    idle_ = 0;
  }
  rate_ = last_decrement_ > 0 ? next.decrement / last_decrement_ : 1;
  linear_ = newton_ && rate_ > 0.2 && rate_ < 0.6 ? linear_ + 1 : 0;
  last_decrement_ = next.decrement;
}

// A general function may have its optimum at x = 0 with F = 0, where nothing is small in relation.
bool StoppingRule::negligible(const Direction& direction) const {
  if (!direction.scaled) return false;
  const double part =
      problem_.stop.names_target() ? 2 * problem_.epsilon() : problem_.by_precision(1e-12, 1e-6);
  return direction.decrement <= direction.rounding ||
         (!problem_.linear && (direction.step.array().abs() <= part * largest_x_.array()).all());
}

// At a kink the steps become short, too, but the gradient stays large. A fit that begins at the
// optimum has no larger gradient to compare with.
bool StoppingRule::gradient_has_fallen(const Iterate& here) const {
  const double little = problem_.by_precision(1e-6, 1e-3);
  return problem_.linear || fit_.gradient_norm <= 1e-2 * largest_norm_ ||
         first_value_ - fit_.value <= little * size(here) ||
         length_of(here.x - first_x_) <= little * length_of(here.x);
}

// Small units make every gradient small. So the target must also hold in units of the residual,
// and for the decrement in units of F.
bool StoppingRule::meets_gradient_norm(const Iterate& here, const Direction& next) const {
  const double target = problem_.stop.gradient_norm;
  if (!(fit_.gradient_norm <= target)) return false;
  if (!problem_.linear || negligible(next)) return true;
  return next.decrement <= target * size(here) &&
         (problem_.classifies || problem_.survival ||
          fit_.gradient_norm <= target * std::sqrt(2 * size(here)));
}

bool StoppingRule::may_separate() const {
  const bool bounded = !problem_.smooth() && std::isfinite(problem_.upper[0] - problem_.lower[0]);
  return (problem_.classifies || problem_.counts || problem_.survival) && !bounded &&
         problem_.l2 == 0 && largest_entry(problem_.l1) == 0;
}

bool StoppingRule::near_optimum(const Iterate& here, const Direction& direction) const {
  const double explained =
      std::max(problem_.by_precision(1e-10, 1e-5) * size(here), 100 * direction.rounding);
  return direction.scaled && (direction.decrement <= explained || negligible(direction)) &&
         gradient_has_fallen(here);
}

bool StoppingRule::in_last_steps(const Iterate& here, const Direction& direction) const {
  return problem_.linear && rate_ < 1e-2 &&
         direction.decrement <= (problem_.costly_hessian ? 1e-4 : 1e-10) * size(here);
}

void StoppingRule::converge(const Iterate& here, const Direction& direction, std::string note,
                            bool escapes) {
  fit_.verdict = Fit::Verdict::converged;
  fit_.note = std::move(note);
  Findings findings;
  findings.value = here.value;
  if (escapes) {  // that explains any doubt, too
    findings.escape.resize(problem_.full_dimension);
    problem_.widen(newton_ ? direction.step : here.x, findings.escape);
  } else if (direction.undetermined > 0) {
    fit_.note = findings.doubt = named_warning(
        "collinear",
        "the data do not determine the coefficients in " + std::to_string(direction.undetermined) +
            (direction.undetermined > 1 ? " directions" : " direction") +
            ": columns are collinear, or the problem is too ill-conditioned; leave columns "
            "out, or use a larger shared.objective.l2");
  }
  if (problem_.linear) fit_.findings = std::make_shared<Findings>(std::move(findings));
}

// Least squares is its own quadratic model. Other losses can owe their curvature to one extreme
// row, which each step pushes further out. The decrement then falls at a linear rate.
bool StoppingRule::is_clean(const Iterate& here, const Direction& direction) const {
  constexpr double kQuadraticRate = 1e-2, kNegligibleShare = 1e-10;
  return newton_ && problem_.linear && problem_.precision == Precision::float64 &&
         direction.is_sound && direction.decrement <= kNegligibleShare * size(here) &&
         (problem_.quadratic() || rate_ < kQuadraticRate);
}

void StoppingRule::fail_as_not_finite() {
  fit_.verdict = Fit::Verdict::failed;
  fit_.note = first_x_.size() == 0
                  ? kNotFiniteAtStart
                  : "diverged: the objective or a derivative is no longer finite at the model; "
                    "check the function, or use smaller units";
}

void StoppingRule::judge(Iterate& here, const Direction& next) {
  if (!std::isfinite(here.value)) return fail_as_not_finite();
  observe(here, next);
  if (may_separate()) {
    // Only further steps tell whether a linear rate lasts.
    const double unit = problem_.counts ? std::max(here.size, 1.0) : 1;
    const bool escapes = linear_ >= kLinearSteps && next.decrement <= kSeparatedLoss * unit;
    if (escapes || (problem_.classifies && here.value <= kSeparatedLoss))
      return converge(here, next, separation_warning(problem_), /*escapes=*/true);
    if (linear_ >= 2) return;
  }
  if (meets_gradient_norm(here, next)) {
    fit_.is_confirmed = is_clean(here, next);
    return converge(here, next);
  }

  // A general function may contain a large constant. The loss of a classifier has no unit.
  double scale = problem_.classifies || problem_.survival ? 1 : size(here);
  if (!problem_.linear) scale = std::min(scale, first_value_ - fit_.value);
  const double ratio =
      newton_ ? problem_.by_precision(1e-18, 1e-11) : problem_.by_precision(1e-13, 1e-12);
  const bool own_target = !problem_.stop.names_target();
  const double least = std::max(ratio * scale, problem_.least_gain * size(here));
  const bool small = own_target && next.scaled && next.decrement <= least;
  close_ = (small || negligible(next)) && gradient_has_fallen(here) ? close_ + 1 : 0;
  if (own_target && close_ >= (newton_ ? 1 : problem_.least_gain > 0 ? 2 : 3)) {
    if (newton_ && problem_.linear) here.x = problem_.feasible(here.x + next.step);
    converge(here, next);
    fit_.is_confirmed = is_clean(here, next);
  } else if (close_ >= 3 || idle_ >= (newton_ ? 4 : 100)) {
    give_up(here, next);
  }
}

void StoppingRule::give_up(const Iterate& here, const Direction& tried) {
  if (!std::isfinite(here.value)) return fail_as_not_finite();
  const std::string norm = "gradient norm " + with_digits(fit_.gradient_norm, 2);
  if (near_optimum(here, tried)) {
    const bool missed =
        problem_.stop.names_target() && fit_.gradient_norm > problem_.stop.gradient_norm;
    return converge(
        here, tried,
        missed ? named_warning("rounding", "the fit is as precise as rounding allows (" + norm +
                                               "); the target of shared.stop is smaller")
               : "");
  }
  fit_.verdict = Fit::Verdict::failed;
  fit_.note =
      "no step lowers the objective, but this is no optimum (" + norm + "): " +
      (problem_.linear
           ? "the problem is too ill-conditioned; leave columns out, or set shared.objective.l2 > 0"
           : "the function must be smooth, bounded below and free of noise, and the gradient must "
             "belong to its value");
}

}  // namespace starling::descent
