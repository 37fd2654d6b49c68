// Runs algorithms on exact sums: newton and lbfgs.

#include "consensus/execution/runner.h"

namespace starling::execution {

// A sum reaches all nodes, so the piggyback of a step's first sum is a whole agreement round.
//
// All nodes reach the verdict by themselves, but they still tell each other before they end. If a
// link broke during the last sum, one node would otherwise leave with a model that its neighbors
// cannot confirm.
template <class Real>
Program Runner<Real>::run_on_sums() {
  auto& fit = context_.fit();
  auto& piggyback = round_.piggyback;
  std::uint32_t entered_streams = 0;
  if (resumed_) restore();
  start_program();
  for (;; ++step_) {
    co_await Parked{*this};
    context_.attach_piggyback(nullptr);
    read_fit();
    const bool stepped = step_ > first_step_;
    piggyback.vote = fit.verdict == Fit::Verdict::converged;
    if (fit.verdict == Fit::Verdict::failed) piggyback.requests |= Piggyback::kDiverged;
    if (fit.verdict != Fit::Verdict::running ||
        (stepped && context_.streams() == entered_streams)) {
      auto spreading = context_.mix_scalars(watch_.reach(), piggyback);
      co_await spreading;
    }
    if (fit.verdict == Fit::Verdict::converged)
      end(RunStatus::converged);
    else
      end_on_request();
    if (status_ == RunStatus::running && step_ >= settings_.stop.steps) end_with_budget();
    if (status_ != RunStatus::running) co_return;

    make_switch();
    keep_snapshot();
    round_.enter_requests();
    enter_switch();
    entered_streams = context_.streams();
    if (before_step_) before_step_(step_);
    context_.attach_piggyback(&piggyback);
    context_.unpark(true);
  }
}

template <class Real>
void Runner<Real>::read_fit() {
  Fit& fit = context_.fit();
  Progress& progress = round_.progress;
  progress.step = step_;
  progress.objective = fit.value;
  progress.findings = fit.findings;
  progress.gradient_bound = fit.gradient_norm;
  progress.consensus_error = progress.contraction_promised = 0;
  if (!relative() || !round_.measure_error(true)) return;
  fit.verdict = Fit::Verdict::converged;
  fit.note.clear();
}

template Program Runner<float>::run_on_sums();
template Program Runner<double>::run_on_sums();
template void Runner<float>::read_fit();
template void Runner<double>::read_fit();

}  // namespace starling::execution
