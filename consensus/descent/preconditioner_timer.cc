#include "consensus/descent/preconditioner_timer.h"

namespace starling::descent {

PreconditionerTimer::PreconditionerTimer(const Problem& problem, const RunParameters& parameters,
                                         Fit& fit)
    : problem_(problem), pass_seconds_(pass_seconds(parameters.constants.size)) {
  if (!problem.linear || problem.survival || !problem.smooth() || problem.is_narrowed()) return;
  for (const bool is_first : {true, false})
    if (const PreconditionerPlan plan(parameters.constants.size,
                                      static_cast<double>(problem.outputs),
                                      parameters.matrix.graph.nodes(), is_first);
        plan.rank() > 0)
      plans_.push_back(plan);
  if (plans_.empty()) return;
  fit.keep("guess.count", renewals_);
  fit.keep("guess.bits", bits_);
}

// The decrement of L-BFGS goes up and down, so the least of each half of the steps counts. The
// first steps are always fast, and are left out. std::log may round differently on other hosts.
double PreconditionerTimer::steps_left(const Iterate& here) const {
  constexpr double kLeastBitsGained = 0.5, kMarginOfProof = 100;
  const Index span = bits_.size() / 3;
  const double now = bits_.tail(span).minCoeff();
  const double before = bits_.head(bits_.size() - span).minCoeff();
  const double target = std::ilogb(problem_.tolerance / kMarginOfProof * here.size);
  return (now - target) / std::max(before - now, kLeastBitsGained) * static_cast<double>(span);
}

// A cheap one is taken at once. A costly one waits until the rate is known, and a repeated one
// until the steps have cost more than the others. Least squares has the same Hessian everywhere.
std::optional<PreconditionerPlan> PreconditionerTimer::due_plan(const Iterate& here,
                                                                const Direction& next) {
  constexpr double kLeastSteps = 6, kShareToWait = 0.25, kStepsAfterIt = 15;
  if (plans_.empty() || !std::isnormal(next.decrement) || !std::isnormal(here.size)) return {};
  const PreconditionerPlan& plan = renewals_ == 0 ? plans_.front() : plans_.back();
  const double of_lower_rank = plan.rank() > plans_.front().rank() ? 1 : 0;
  const double earlier = renewals_ - of_lower_rank, cost = plan.seconds() / pass_seconds_;
  if (earlier > 0 && problem_.quadratic()) return {};
  bits_.conservativeResize(bits_.size() + 1);
  bits_[bits_.size() - 1] = std::ilogb(next.decrement);
  const double wait = std::max(kLeastSteps, std::max(earlier * earlier, kShareToWait) * cost);
  const bool is_cheap = renewals_ == 0 && plan.is_cheap() && bits_.size() > 1 &&
                        next.decrement > std::sqrt(problem_.tolerance) * here.size;
  if (!is_cheap && (static_cast<double>(bits_.size()) < wait ||
                    steps_left(here) < (1 + earlier) * (cost + kStepsAfterIt)))
    return {};
  ++renewals_;
  bits_.resize(0);
  return plan;
}

}  // namespace starling::descent
