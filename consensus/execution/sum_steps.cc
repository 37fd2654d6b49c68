// Runs algorithms on exact sums: newton and lbfgs.

#include <cmath>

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
  if (resumed_) restore();
  start_program();
  for (;; ++step_) {
    co_await Parked{*this};
    context_.attach_piggyback(nullptr);
    read_fit();
    const bool stepped = step_ > first_step_;
    piggyback_.vote = fit.verdict == Fit::Verdict::converged;
    if (fit.verdict == Fit::Verdict::failed) piggyback_.requests |= Piggyback::kDiverged;
    if (fit.verdict != Fit::Verdict::running ||
        (stepped && context_.streams() == entered_streams_)) {
      auto spreading = context_.mix_scalars(reach(), piggyback_);
      co_await spreading;
    }
    if (fit.verdict == Fit::Verdict::converged)
      end(RunStatus::converged);
    else
      end_on_request();
    if (status_ == RunStatus::running && step_ >= settings_.stop.steps)
      end(settings_.stop.has_target() ? RunStatus::budget : RunStatus::stopped);
    if (status_ != RunStatus::running) co_return;

    make_switch();
    keep_snapshot();
    enter_requests();
    entered_streams_ = context_.streams();
    if (before_step_) before_step_(step_);
    context_.attach_piggyback(&piggyback_);
    context_.unpark(true);
  }
}

template <class Real>
void Runner<Real>::read_fit() {
  Fit& fit = context_.fit();
  progress_.step = step_;
  progress_.objective = fit.value;
  progress_.findings = fit.findings;
  progress_.gradient_bound = fit.gradient_norm;
  progress_.consensus_error = progress_.contraction_promised = 0;
  if (!relative()) return;
  if (start_distance_ < 0) start_distance_ = squared_distance();
  progress_.relative_error =
      start_distance_ > 0 ? std::sqrt(squared_distance() / start_distance_) : 0;
  if (progress_.relative_error > settings_.stop.relative_error) return;
  fit.verdict = Fit::Verdict::converged;
  fit.note.clear();
}

template Program Runner<float>::run_on_sums();
template Program Runner<double>::run_on_sums();
template void Runner<float>::read_fit();
template void Runner<double>::read_fit();

}  // namespace starling::execution
