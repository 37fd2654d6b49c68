// What follows the last step of an algorithm: the check of the optimum, and the word to end.

#include "consensus/descent/confirmation.h"
#include "consensus/descent/used_columns.h"
#include "consensus/execution/runner.h"
#include "consensus/monitoring/final_value.h"

namespace starling::execution {

namespace {
struct Interrupted : std::exception {};
}  // namespace

template <class Real>
Task<bool> Runner<Real>::conclude() {
  auto& piggyback = round_.piggyback;
  if (checks_) {
    co_await check_optimum();
  } else if (evaluates_) {
    auto evaluating = objective_at_own_model(context_, watch_.reach());
    const double value = co_await evaluating;
    if (!std::isnan(value)) round_.progress.objective = value;
  }
  round_.progress.is_confirmed =
      status_ == RunStatus::converged && (context_.fit().is_confirmed || relative());
  // All nodes have the verdict, but they still tell each other. If a link broke during the last
  // mix, one node would otherwise leave with a model that its neighbors cannot confirm.
  if (const Fit::Verdict verdict = context_.fit().verdict; verdict != Fit::Verdict::running) {
    piggyback.vote = verdict != Fit::Verdict::failed;
    if (!piggyback.vote) piggyback.requests |= Piggyback::kDiverged;
    auto spreading = context_.mix_scalars(watch_.reach(), piggyback);
    co_await spreading;
  }
  has_concluded_ = true;
  co_return true;
}

// The check has no steps, so each of its sums is an agreement round for the requests to end.
template <class Real>
Task<bool> Runner<Real>::check_optimum() {
  auto& fit = context_.fit();
  auto& piggyback = round_.piggyback;
  const Arrival arrival = algorithm_->sums == AlgorithmEntry::Sums::hessians ? Arrival::newton
                          : algorithm_->uses_sums()                          ? Arrival::lbfgs
                          : status_ == RunStatus::converged                  ? Arrival::converged
                                                                             : Arrival::unfinished;
  const std::uint64_t sums_before = fit.sums;
  keep_ = nullptr;  // the algorithm has ended
  was_due_ = false;
  piggyback = {.table = piggyback.table};
  context_.set_monitors(!algorithm_->uses_sums());
  context_.before_sum = [this, sums_before] {
    if (round_.piggyback.requests & Piggyback::kInterruptions) throw Interrupted();
    if (own_steps()) round_.requests = context_.timed(round_.requests);
    keep_snapshot();
    round_.enter_requests();
    enter_clock();
    read_fit();
    round_.progress.check.sums = context_.fit().sums - sums_before;
    context_.attach_piggyback(&round_.piggyback);
  };
  try {
    if (!algorithm_->ends_by_itself) co_await find_used_columns(context_, true);
    co_await confirm_optimum(context_, arrival);
    status_ = fit.verdict == Fit::Verdict::converged ? RunStatus::converged
              : fit.verdict == Fit::Verdict::failed  ? RunStatus::failed
                                                     : RunStatus::unconfirmed;
  } catch (const Interrupted&) {
    fit.verdict = Fit::Verdict::running;
    fit.findings = nullptr;
    fit.note.clear();
    if (!own_steps()) round_.progress.step = step_;  // not that of the model which had the vote
    status_ = piggyback.requests & Piggyback::kOutOfTime ? status_without_budget()
              : piggyback.requests & Piggyback::kStop    ? RunStatus::stopped
                                                         : RunStatus::left;
  }
  context_.before_sum = nullptr;
  context_.set_monitors(false);
  read_fit();
  Progress& progress = round_.progress;
  progress.consensus_error = 0;
  progress.check = {fit.sums - sums_before, fit.value_before_check};
  co_return true;
}

template Task<bool> Runner<float>::conclude();
template Task<bool> Runner<double>::conclude();

}  // namespace starling::execution
