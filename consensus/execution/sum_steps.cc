// Runs algorithms on exact sums: newton and lbfgs.

#include "consensus/execution/runner.h"

namespace starling::execution {

// A sum reaches all nodes, so the piggyback of a step's first sum is a whole agreement round.
template <class Real>
Program Runner<Real>::run_on_sums() {
  auto& fit = context_.fit();
  auto& piggyback = round_.piggyback;
  std::uint32_t entered_streams = 0;
  if (resumed_) restore();
  co_await choose_penalty();
  if (status_ == RunStatus::running) start_program();
  for (; status_ == RunStatus::running; ++step_) {
    co_await Parked{*this};
    context_.attach_piggyback(nullptr);
    round_.progress.step = step_;
    round_.progress.contraction_promised = 0;
    read_fit();
    if (relative() && round_.measure_error(true)) {
      fit.verdict = Fit::Verdict::converged;
      fit.note.clear();
    }
    if (end_by_algorithm()) break;
    if (step_ > first_step_ && context_.streams() == entered_streams) {
      auto spreading = context_.mix_scalars(watch_.reach(), piggyback);
      co_await spreading;
    }
    end_on_request();
    if (status_ == RunStatus::running && step_ >= settings_.stop.steps) end_with_budget();
    if (status_ != RunStatus::running) break;

    make_switch();
    keep_snapshot();
    round_.enter_requests();
    enter_clock();
    enter_switch();
    entered_streams = context_.streams();
    if (before_step_) before_step_(step_);
    context_.attach_piggyback(&piggyback);
    context_.unpark(true);
  }
  co_await conclude();
}

template Program Runner<float>::run_on_sums();
template Program Runner<double>::run_on_sums();

}  // namespace starling::execution
