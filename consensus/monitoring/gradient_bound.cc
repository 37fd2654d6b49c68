#include "consensus/monitoring/gradient_bound.h"

#include <algorithm>
#include <cmath>

namespace starling::monitoring {

// The gossip steps of the two mixes, and their contraction.
struct Window {
  int steps = 1;
  double contraction = 0;
};

namespace {

// For a schedule, enough rounds from round t on to halve the disagreement. A single round may not
// contract at all.
Window window_of(const RunParameters& parameters, const MixPlan& plan, std::uint64_t t) {
  Window window{plan.steps(), plan.contraction};
  if (!parameters.schedule) return window;
  constexpr double kMaxContraction = 0.5;
  constexpr int kMaxSteps = 4096;
  for (;; window.steps *= 2) {
    window.contraction =
        window_contraction(*parameters.schedule, t, static_cast<std::uint64_t>(window.steps));
    if (window.contraction <= kMaxContraction || window.steps > kMaxSteps) return window;
  }
}

}  // namespace

template <class Real>
Task<MonitorReport> certify_gradient_bound(Context<Real>& self, bool exact, int steps) {
  auto& x = self.state("x");
  auto& t = self.state("monitor.t");
  auto& g = self.state("monitor.g");
  const auto before = g;
  self.set_monitors(true);
  auto gradient = exact ? self.full_gradient(x) : self.gradient(x);
  g = co_await gradient;
  const Window window = steps > 0 ? Window{steps, std::pow(self.plan().contraction, steps)}
                                  : window_of(self.parameters(), self.plan(), self.round());
  auto mixing_x = self.mix(x, window.steps);
  auto mixing_t = self.mix(t + g - before, window.steps);
  self.set_monitors(false);
  const auto& mixed = co_await mixing_x;
  const auto moved = self.evaluate(x - mixed);
  t = co_await mixing_t;
  MonitorReport report;
  report.change = std::sqrt(self.dot(moved, moved));
  report.contraction = window.contraction;
  const double smoothness = self.constants().smoothness;
  if (!std::isfinite(smoothness)) co_return report;
  const double spread = smoothness * report.change / (1 - window.contraction);
  report.gradient_bound = 2 * std::max(std::sqrt(self.dot(t, t)), spread);
  co_return report;
}

template Task<MonitorReport> certify_gradient_bound(Context<float>&, bool, int);
template Task<MonitorReport> certify_gradient_bound(Context<double>&, bool, int);

}  // namespace starling::monitoring
