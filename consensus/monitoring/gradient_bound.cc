#include "consensus/monitoring/gradient_bound.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <optional>

#include "topology/schedules/one_way.h"

namespace starling::monitoring {

// The gossip steps of the two mixes, and their contraction.
struct Window {
  int steps = 1;
  double contraction = 0;
  bool keeps_only_sums = false;  // the contraction is that of mix(x) / mix(1)
};

namespace {

// For a schedule, enough rounds from round t on to halve the disagreement. A single round may not
// contract at all.
Window window_of(const RunParameters& parameters, const MixPlan& plan, std::uint64_t t) {
  Window window{plan.steps(), plan.contraction};
  if (!parameters.schedule) return window;
  constexpr double kMaxContraction = 0.5;
  constexpr int kMaxSteps = 4096;
  if (needs_all_links(parameters.schedule.get()) &&
      nature_of(parameters) == GraphNature::static_column_stochastic) {
    constexpr double kMostRounds = 1e6;
    const double rounds = rounds_to_agree(*parameters.schedule, kMaxContraction).rounds;
    if (rounds > kMostRounds)
      throw SettingsError(
          "shared.stop.gradient_norm: the nodes of this directed graph agree too slowly for a "
          "check; set it to 0, and use shared.stop.steps or seconds");
    return {std::max(window.steps, static_cast<int>(rounds)), kMaxContraction, true};
  }
  for (;; window.steps *= 2) {
    window.contraction =
        window_contraction(*parameters.schedule, t, static_cast<std::uint64_t>(window.steps));
    if (window.contraction <= kMaxContraction || window.steps > kMaxSteps) return window;
  }
}

// |G(x, g)| with G = L (x - prox(x - g / L)), which is 0 exactly at the minimum.
template <class Real>
double proximal_gradient_norm(const Nonsmooth& terms, double smoothness, const Vector<Real>& x,
                              const Vector<Real>& g) {
  double square = 0;
  for (Eigen::Index k = 0; k < x.size(); ++k) {
    const double at = x[k], slope = g[k];
    const double free = slope + std::clamp(smoothness * at - slope, -terms.l1, terms.l1);
    const double entry =
        std::clamp(free, smoothness * (at - terms.most(k)), smoothness * (at - terms.least(k)));
    square += entry * entry;
  }
  return std::sqrt(square);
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
  t = t + g - before;
  auto mixing_x = self.mix(x, window.steps);
  auto mixing_t = self.mix(t, window.steps);
  std::optional<Pending<Real>> mixing_one;
  if (window.keeps_only_sums)
    mixing_one.emplace(self.mix(Eigen::Matrix<Real, 1, 1>(Real(1)), window.steps));
  self.set_monitors(false);
  auto&& mixed = co_await mixing_x;
  if (mixing_one) {
    auto& pending = *mixing_one;
    const auto& weight = co_await pending;
    mixed /= std::max(weight[0], std::numeric_limits<Real>::min());
  }
  const auto moved = self.evaluate(x - mixed);
  const Nonsmooth& terms = self.parameters().nonsmooth;
  Vector<Real> moved_t;
  if (terms.any()) moved_t = t;
  t = co_await mixing_t;
  MonitorReport report;
  report.change = std::sqrt(self.dot(moved, moved));
  report.contraction = window.contraction;
  const double smoothness = self.constants().smoothness;
  if (!std::isfinite(smoothness)) co_return report;
  const double spread = smoothness * report.change / (1 - window.contraction);
  report.gradient_bound = 2 * std::max(std::sqrt(self.dot(t, t)), spread);
  if (!terms.any()) co_return report;
  moved_t -= t;
  const double spread_t = std::sqrt(self.dot(moved_t, moved_t)) / (1 - window.contraction);
  report.gradient_bound =
      3 * std::max({proximal_gradient_norm(terms, smoothness, x, t), 2 * spread, spread_t});
  co_return report;
}

template Task<MonitorReport> certify_gradient_bound(Context<float>&, bool, int);
template Task<MonitorReport> certify_gradient_bound(Context<double>&, bool, int);

}  // namespace starling::monitoring
