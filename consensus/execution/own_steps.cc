// Runs nodes that do not wait for each other (shared.synchrony.mode = "async").

#include <cmath>

#include "consensus/execution/runner.h"

namespace starling::execution {

namespace {

// The fewest steps of plain gossip that shrink `size` to an eighth of the target on every node. No
// logarithm, because its last bit may differ between machines, and all nodes need the same number.
int steps_below(double target, double size, double contraction, std::size_t nodes) {
  constexpr int kMost = 10'000;
  const double least = target / (8 * size * std::sqrt(static_cast<double>(nodes)));
  int steps = 1;
  for (double left = contraction; left > least && steps < kMost; left *= contraction) ++steps;
  return steps;
}

}  // namespace

// A node begins the next agreement round at its first step after the end of the last round. After
// its last step it only takes part in these rounds, until no node has steps left.
//
// The test of the target needs all nodes. Each of them votes by its share of the mean gradient,
// which the algorithm tracks. After a round in which all shares are small, the nodes pause. They
// bring x together, certify the gradient there, and vote again.
template <class Real>
Program Runner<Real>::run_own_steps() {
  auto& x = context_.state("x");
  std::optional<Pending<Real>> spreading;
  std::optional<Vector<Real>> paused_x;
  piggyback_.table.assign(1, -1);  // the largest norm of a local gradient
  co_await begin_mixing();
  start_program();
  for (;; ++step_) {
    co_await Parked{*this};
    progress_.step = step_;
    const bool steps_left = step_ < settings_.stop.steps;
    while (!spreading || !steps_left || certify_ || context_.timed(spreading->await_ready())) {
      if (spreading) {
        auto& open = *spreading;
        co_await open;
        if (decide()) {
          if (evaluates_) co_await evaluate_result();
          co_return;
        }
        if (paused_x) x.swap(*paused_x);
        paused_x.reset();
      }
      exact_ = certify_;
      checked_ = settings_.stop.gradient_norm > 0;
      if (exact_) paused_x = x;
      if (checked_) report_ = co_await measure_gradient();
      requests_ = context_.timed(requests_);
      begin_agreement_round();
      agreement_round_steps_ = 0;  // this node votes on its present x
      if (steps_left) piggyback_.requests |= Piggyback::kStepsLeft;
      if (checked_)
        piggyback_.table[0] = std::sqrt(context_.dot(context_.state("g"), context_.state("g")));
      spreading.reset();
      spreading.emplace(context_.mix_scalars(reach(), piggyback_));
    }
    if (before_step_) before_step_(step_);
    context_.unpark(true);
  }
}

template <class Real>
Task<MonitorReport> Runner<Real>::measure_gradient() {
  auto& x = context_.state("x");
  MonitorReport report;
  if (!exact_) {
    auto& tracked = context_.state(algorithm_->tracks_gradient);
    const Vector<Real>* z = context_.find_state("z");  // (u, w) of push-sum
    const double weight = z ? (*z)[x.size()] : 1;
    report.gradient_bound = std::sqrt(context_.dot(tracked, tracked)) / weight;
    co_return report;
  }
  const int steps = steps_below(settings_.stop.gradient_norm, piggyback_.table[0],
                                context_.plan().contraction, parameters_->matrix.stationary.size());
  context_.set_monitors(true);
  auto mixing = context_.mix(x, steps);
  context_.set_monitors(false);
  x = co_await mixing;
  auto certifying = certify_gradient_bound(context_, true, steps);
  report = co_await certifying;
  co_return report;
}

template Program Runner<float>::run_own_steps();
template Program Runner<double>::run_own_steps();
template Task<MonitorReport> Runner<float>::measure_gradient();
template Task<MonitorReport> Runner<double>::measure_gradient();

}  // namespace starling::execution
