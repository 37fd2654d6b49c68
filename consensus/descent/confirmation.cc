#include "consensus/descent/confirmation.h"

#include "consensus/descent/gap_bound.h"
#include "consensus/descent/lbfgs_fit.h"
#include "consensus/descent/line_search.h"
#include "consensus/descent/probes.h"
#include "consensus/descent/used_columns.h"
#include "consensus/studies/descent/conclusion.h"
#include "consensus/studies/descent/fit_totals.h"
#include "topology/text.h"

namespace starling::descent {

namespace {

constexpr const char* kUndecidedModel =
    "no optimum was confirmed: columns almost depend on each other, or some have extreme values; "
    "leave those out, or use a larger shared.objective.l2";
constexpr const char* kUndecidedFunction =
    "no optimum was confirmed: the function must be smooth, bounded below and free of noise";
constexpr const char* kTooNarrow =
    "no optimum was confirmed: float32 has too few digits for it; use float64";

template <class Real>
Problem problem_of_check(const Context<Real>& self) {
  Problem problem = problem_of(self);
  if (problem.linear)
    problem = Problem(self.parameters(), self.data(), problem.full_dimension, Precision::float64,
                      self.fit().used_columns);
  problem.stop = {};
  return problem;
}

template <class Real>
class Confirmation {
 public:
  Confirmation(Context<Real>& self, Arrival arrival) : self_(self), arrival_(arrival) {}

  Task<bool> run() {
    const bool has_ended = fit_.verdict == Fit::Verdict::converged;
    Column x = problem_.narrowed(self_.state("x"));
    if (!has_equal_models()) x = co_await f_.mean(x);
    // L-BFGS has looked for a proof at this very point, and Newton's method evaluates it anyway.
    const bool is_known = arrival_ == Arrival::lbfgs && has_ended && problem_.affords_hessian &&
                          narrow_.precision == Precision::float64;
    here_.x = narrow_.feasible(std::move(x));
    here_.size = here_.value = fit_.value - problem_.penalty(here_.x);
    if (!is_known) co_await move_to(here_.x);
    if (!std::isfinite(here_.value)) co_return fail(fit_.note.empty() ? kNotFinite : fit_.note);
    fit_.value_before_check = value_of(here_);
    if (!has_ended) fit_.findings = nullptr;
    bool is_confirmed =
        !is_known && has_proof(here_) && (!problem_.validates || arrival_ == Arrival::newton);
    if (!is_confirmed && problem_.affords_hessian) {
      if (arrival_ != Arrival::newton || !has_ended) is_confirmed = co_await continue_by_newton();
    } else if (!is_confirmed && !has_equal_models() &&
               (problem_.linear || arrival_ == Arrival::unfinished)) {
      is_confirmed = co_await continue_by_lbfgs();
    }
    Finding finding = Finding::optimum;
    bool needs_probes = !is_confirmed;
    if (needs_probes) needs_probes = !co_await is_optimal_in_few_columns();
    if (needs_probes) finding = co_await probe();
    // Once the extreme rows of such a column are sure of their labels, it looks like the intercept.
    if (!is_confirmed && self_.constants().size.lost_digits && !problem_.quadratic() &&
        !has_proof(here_))
      finding = Finding::undecided;
    if (finding == Finding::wrong_gradient && fit_.verdict != Fit::Verdict::failed)
      co_return fail(kWrongGradient);
    const bool survives_rounding = co_await round();
    if (finding == Finding::optimum && survives_rounding) co_return succeed();
    if (fit_.verdict == Fit::Verdict::failed && !problem_.linear) co_return false;
    const bool is_narrow = narrow_.precision == Precision::float32;
    fit_.verdict = Fit::Verdict::unconfirmed;
    fit_.findings = nullptr;
    fit_.note = named_warning(
        "unconfirmed", !problem_.linear
                           ? kUndecidedFunction + std::string(is_narrow ? "; try float64" : "")
                       : finding == Finding::optimum ? kTooNarrow
                                                     : kUndecidedModel);
    co_return false;
  }

 private:
  using Finding = typename Probes<Real>::Finding;
  static constexpr const char* kNotFinite = "diverged: the objective is not finite at the model";

  bool has_equal_models() const {
    return arrival_ == Arrival::newton || arrival_ == Arrival::lbfgs;
  }
  double value_of(const Iterate& point) const { return point.value + problem_.penalty(point.x); }
  double slope_of(const Iterate& point) const {
    return length_of(narrow_.subgradient(point.x, point.gradient));
  }
  bool meets_target(const Iterate& point) const {
    return narrow_.stop.gradient_norm == 0 || slope_of(point) <= narrow_.stop.gradient_norm;
  }
  bool has_proof(const Iterate& point) const {
    return is_proven(narrow_, self_.data(), point) && meets_target(point);
  }

  // The model follows each step, so that an interruption loses none.
  void take(Iterate point) {
    here_ = std::move(point);
    if (!std::isfinite(here_.value)) return;
    problem_.widen(narrow_.feasible(here_.x), self_.state("x"));
    fit_.value = value_of(here_);
    fit_.gradient_norm = length_of(problem_.subgradient(here_.x, here_.gradient));
  }
  Task<bool> move_to(Column x, Order order = Order::gradient) {
    Iterate point = co_await f_.at(x, order);
    take(std::move(point));
    co_return true;
  }

  // Each of these returns whether it has confirmed its end.
  Task<bool> continue_by_newton() {
    Fit own;
    NewtonFit<Real> newton(self_, own, problem_);
    const bool has_converged = co_await newton.solve_from(here_.x);
    if (!(value_of(newton.here) <= value_of(here_) + f_.noise(here_))) co_return false;
    if (has_converged && has_equal_models()) co_await conclude(self_, newton);
    take(std::move(newton.here));
    fit_.findings = has_equal_models() ? own.findings : nullptr;
    escapes_ = own.findings && own.findings->escape.size() > 0;
    note_ = has_converged ? own.note : "";
    co_return own.is_confirmed || has_proof(here_);
  }

  Task<bool> continue_by_lbfgs() {
    Fit own;
    LbfgsFit<Real> lbfgs(self_, own, problem_);
    co_await lbfgs.begin(here_.x);
    const std::uint64_t most =
        !problem_.linear && problem_.handover > 0 ? problem_.handover : kMostFitSteps;
    for (std::uint64_t steps = 0; steps < most && own.verdict == Fit::Verdict::running; ++steps) {
      co_await lbfgs.step();
      if (has_proof(lbfgs.here)) co_await lbfgs.use_all_bits();
      take(lbfgs.here);
      if (has_proof(here_)) break;
    }
    const bool was_rounded = co_await lbfgs.use_all_bits();
    if (was_rounded) take(lbfgs.here);
    note_ = own.verdict == Fit::Verdict::converged ? own.note : "";
    co_return has_proof(here_);
  }

  // A probe of a wide lasso costs far less without the columns that cannot move.
  Task<bool> is_optimal_in_few_columns() {
    if (problem_.affords_hessian || !may_leave_columns_out(self_.parameters())) co_return false;
    const Column columns = columns_that_may_move(problem_, here_);
    if (columns.size() == 0) co_return false;
    Fit own;
    GlobalObjective<Real> few(self_, own,
                              Problem(self_.parameters(), self_.data(), problem_.full_dimension,
                                      Precision::float64, columns));
    Column model(problem_.full_dimension);
    problem_.widen(here_.x, model);
    const Column x = few.problem().narrowed(model);
    ColumnScales scales = co_await few.column_scales();
    Iterate point = co_await few.at(x, Order::gradient);
    if (!std::isfinite(point.value)) co_return false;
    Probes<Real> probes(few, self_.data(), std::move(scales));
    Direction way;
    const Finding finding = co_await probes.examine(point, way);
    co_return finding == Finding::optimum;
  }

  // Probes that move confirm another point. The first one is as good if its value is.
  Task<Finding> probe() {
    constexpr int kMostRounds = 100, kMostIdle = 3;
    const Order order = problem_.affords_hessian ? Order::hessian : Order::gradient;
    ColumnScales scales;
    if (order == Order::gradient) scales = co_await f_.column_scales();
    if (order == Order::hessian || !problem_.intercept) co_await move_to(here_.x, order);
    Probes<Real> probes(f_, self_.data(), std::move(scales));
    const Iterate first = here_;
    Finding finding = Finding::undecided;
    int rounds = 0;
    for (int idle = 0; rounds < kMostRounds && idle < kMostIdle; ++rounds) {
      Direction way;
      if (!std::isfinite(here_.value)) co_return Finding::undecided;
      finding = co_await probes.examine(here_, way);
      if (finding != Finding::descent) break;
      Iterate point = here_, before;
      const bool moved =
          co_await line_search(f_, point, way, Order::gradient, Acceptance::wolfe, before);
      if (!moved) break;
      idle = value_of(point) < value_of(here_) - probes.negligible() / 2 ? 0 : idle + 1;
      if (order == Order::hessian) point = co_await f_.at(point.x, order);
      take(std::move(point));
    }
    if (finding != Finding::optimum) co_return finding;
    const double allowed = problem_.tolerance / 2 * std::abs(value_of(here_)) +
                           (escapes_ ? kRoomToEscape * kSeparatedLoss : 0);
    if (rounds == 0 || (problem_.linear && value_of(first) - value_of(here_) <= allowed &&
                        (meets_target(first) || escapes_))) {
      take(first);
      co_return finding;
    }
    note_.clear();
    fit_.findings = nullptr;
    if (order == Order::hessian) co_await continue_by_newton();  // for its findings
    co_return finding;
  }

  // Returns whether the model in its own precision is still within the target.
  Task<bool> round() {
    constexpr double kExactFit = 1e-8;  // the optimal loss, relative to what rounding costs
    const Column rounded = narrow_.feasible(here_.x);
    if (rounded == here_.x) co_return true;
    const double best = value_of(here_);
    const bool is_exact =
        best <= kExactFit * narrow_.rounding(here_.x, Column::Ones(problem_.dimension)) &&
        problem_.intercept;
    co_await move_to(rounded);
    const double loss = value_of(here_) - best;
    co_return (loss <= problem_.tolerance / 2 * best || best <= kExactFit * loss || is_exact ||
               (problem_.classifies && here_.value <= kRoomToEscape * kSeparatedLoss));
  }

  bool fail(std::string why) {
    fit_.verdict = Fit::Verdict::failed;
    fit_.note = std::move(why);
    fit_.findings = nullptr;
    return false;
  }

  bool succeed() {
    fit_.verdict = Fit::Verdict::converged;
    fit_.is_confirmed = true;
    // Gossip may have gone so far that the check has had nothing left to do.
    if (note_.empty() && problem_.classifies && !problem_.penalized() &&
        here_.value <= kSeparatedLoss)
      note_ = separation_warning(problem_);
    fit_.note = note_;
    if (note_.empty() && !meets_target(here_))
      fit_.note =
          named_warning("rounding", "the fit is as precise as rounding allows (gradient norm " +
                                        with_digits(slope_of(here_), 2) +
                                        "); the target of shared.stop is smaller");
    if (!fit_.findings && problem_.linear && has_equal_models()) {
      Findings found;
      found.value = here_.value;
      fit_.findings = std::make_shared<Findings>(std::move(found));
    }
    return true;
  }

  static constexpr double kRoomToEscape = 4;
  Context<Real>& self_;
  const Arrival arrival_;
  Fit& fit_ = self_.fit();
  Fit scratch_;
  const Problem narrow_ = problem_of(self_);
  GlobalObjective<Real> f_{self_, scratch_, problem_of_check(self_)};
  const Problem& problem_ = f_.problem();
  Iterate here_;
  std::string note_ = fit_.verdict == Fit::Verdict::converged ? fit_.note : "";
  bool escapes_ = fit_.findings && fit_.findings->escape.size() > 0;
};

}  // namespace

template <class Real>
Task<bool> confirm_optimum(Context<Real>& self, Arrival arrival) {
  auto& fit = self.fit();
  const FitSettings& settings = self.parameters().fit;
  if (!fit.is_confirmed || (settings.validates && arrival == Arrival::lbfgs)) {
    fit.is_confirmed = false;
    Confirmation<Real> confirmation(self, arrival);
    co_await confirmation.run();
  }
  // An automatic choice of lbfgs reports what Newton's method would have.
  if (fit.findings && !fit.findings->totals && settings.handover > 0 && settings.quadratic()) {
    Findings found = *fit.findings;
    const Column x = self.state("x").template cast<double>();
    const Problem problem = problem_of(self);
    found.totals = co_await sum_totals(self, problem, x);
    fit.findings = std::make_shared<Findings>(std::move(found));
  }
  co_return fit.is_confirmed;
}

template Task<bool> confirm_optimum(Context<float>&, Arrival);
template Task<bool> confirm_optimum(Context<double>&, Arrival);

}  // namespace starling::descent
