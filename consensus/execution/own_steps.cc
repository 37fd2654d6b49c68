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

template <class Real>
MonitorReport share_of_gradient(Context<Real>& self, const AlgorithmEntry& algorithm) {
  const Vector<Real>& tracked = self.state(algorithm.tracks_gradient);
  const Vector<Real>* z = self.find_state("z");  // (u, w) of push-sum
  return {std::sqrt(self.dot(tracked, tracked)) / (z ? (*z)[z->size() - 1] : 1)};
}

// largest: of the norms of the local gradients.
template <class Real>
Task<MonitorReport> certify_together(Context<Real>& self, double target, double largest) {
  auto& x = self.state("x");
  const int steps = steps_below(target, largest, self.plan().contraction,
                                self.parameters().matrix.stationary.size());
  self.set_monitors(true);
  auto mixing = self.mix(x, steps);
  self.set_monitors(false);
  x = co_await mixing;
  auto certifying = certify_gradient_bound(self, true, steps);
  co_return co_await certifying;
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
  auto& piggyback = round_.piggyback;
  const double target = settings_.stop.gradient_norm;
  const std::uint64_t handover = context_.parameters().fit.handover;
  const std::uint64_t last_step = handover > 0 ? handover : settings_.stop.steps;
  piggyback.table.assign(1, -1);  // the largest norm of a local gradient
  co_await begin_mixing();
  start_program();
  for (;; ++step_) {
    co_await Parked{*this};
    round_.progress.step = step_;
    const bool steps_left = step_ < last_step;
    while (!spreading || !steps_left || round_.needs_exact_check() ||
           context_.timed(spreading->await_ready())) {
      if (spreading) {
        auto& open = *spreading;
        co_await open;
        if (end_round()) {
          co_await conclude();
          co_return;
        }
        if (paused_x) x.swap(*paused_x);
        paused_x.reset();
      }
      if (round_.needs_exact_check()) {
        paused_x = x;
        const MonitorReport report =
            co_await certify_together(context_, target, piggyback.table[0]);
        round_.take_check(report, true);
      } else if (target > 0) {
        round_.take_check(share_of_gradient(context_, *algorithm_), false);
      }
      round_.requests = context_.timed(round_.requests);
      begin_round();
      if (steps_left) piggyback.requests |= Piggyback::kStepsLeft;
      if (target > 0)
        piggyback.table[0] = std::sqrt(context_.dot(context_.state("g"), context_.state("g")));
      spreading.reset();
      spreading.emplace(context_.mix_scalars(watch_.reach(), piggyback));
    }
    if (before_step_) before_step_(step_);
    context_.unpark(true);
  }
}

template Program Runner<float>::run_own_steps();
template Program Runner<double>::run_own_steps();

}  // namespace starling::execution
