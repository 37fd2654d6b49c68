#include "consensus/algorithms/building_blocks.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include "consensus/optimizers/optimizer.h"
#include "topology/schedules/one_way.h"

namespace starling::algorithms {

template <class Real>
Task<Vector<Real>> local_steps(Context<Real>& self, const Vector<Real>& x,
                               const Vector<Real>* shift, Real share, int steps) {
  auto& start = x;
  if (steps == 0) steps = self.local_steps();
  const Real pull = static_cast<Real>(self.parameters().pull);
  if (self.objective_takes_steps()) {
    if (pull > 0)
      throw SettingsError(
          "shared.algorithm.pull cannot run if the objective takes the local steps itself; use 0");
    // The vectors of the optimizer belong to the context, so checkpoints and views do not depend on
    // where the steps run.
    auto path = self.local_steps(start, updates(self, steps, shift, share));
    co_return self.evaluate(co_await path);
  }
  const Vector<Real>* from = &start;
  Vector<Real> z;
  for (int step = 0; step < steps; ++step) {
    auto gradient = self.gradient(*from);
    auto&& g = co_await gradient;
    if (pull > 0 && step > 0) g += pull * (z - start);
    z = descend(self, *from, g, shift, share);
    from = &z;
  }
  co_return std::move(z);
}

template Task<Vector<float>> local_steps(Context<float>&, const Vector<float>&,
                                         const Vector<float>*, float, int);
template Task<Vector<double>> local_steps(Context<double>&, const Vector<double>&,
                                          const Vector<double>*, double, int);

template <class Real>
void proximal_step(const Context<Real>& self, Vector<Real>& x) {
  const auto& [l1, lower, upper, box] = self.parameters().nonsmooth;
  const Real most = self.step_size() * static_cast<Real>(l1);
  if (most > 0) x -= x.cwiseMax(-most).cwiseMin(most);
  if (lower > -std::numeric_limits<double>::infinity()) x = x.cwiseMax(static_cast<Real>(lower));
  if (upper < std::numeric_limits<double>::infinity()) x = x.cwiseMin(static_cast<Real>(upper));
  for (Eigen::Index k = 0; box && k < x.size(); ++k)
    x[k] = std::clamp(x[k], static_cast<Real>(box->lower[k]), static_cast<Real>(box->upper[k]));
}

template void proximal_step(const Context<float>&, Vector<float>&);
template void proximal_step(const Context<double>&, Vector<double>&);

namespace {

// The eigenvalues w of a directed mix are complex. With t = |1 - w|, a step eta moves those of
// gradient tracking outward by sqrt(eta L |w| t (2 - t) / 4), which must stay below 1 - |w|. We
// take half of that eta, at the worst t. If each node keeps at least a share s of its value, one
// round has t^2 <= (1 - s) / s (1 - |w|^2).
double one_way_limit(const RunParameters& a) {
  const double high = a.mix.high, steps = a.mix.steps();
  const double kept = std::ranges::min(a.schedule->round(0).diagonal);
  double turn = 1;
  if (kept > 0 && kept < 1)
    turn = std::min(turn, steps * std::sqrt((1 - kept) / kept * (1 - std::pow(high, 2 / steps))));
  return 2 * (1 - high) * (1 - high) / (high * turn * (2 - turn));
}

// Whether in each round, all nodes keep the same share of their value.
bool treats_nodes_alike(const Schedule& schedule) {
  constexpr double kRounding = 1e-12;
  for (std::uint64_t t = 0; t < *schedule.period(); ++t) {
    const auto [least, most] = std::ranges::minmax(schedule.round(t).diagonal);
    if (most - least > kRounding) return false;
  }
  return true;
}

// Nine tenths of the sharp limit of eta L, for a mix with the eigenvalue -w.
double swing_limit(double w) { return 0.9 * (1 - w * w) / w; }

// The mean rate of a round hides that a disagreement may shrink in only one round of the period,
// and that the nodes follow their own gradients meanwhile. So a mix of K of the p rounds has a gap
// of at most K / p, as on an exact schedule. Unequal rounds need more room: on base_graph and
// one_peer_exponential of up to 24 nodes, with and without losses, eta L is stable up to about 1.5
// times K / p of the gap that a period leaves.
double part_of_period_limit(const Schedule& schedule, int steps) {
  constexpr double kStablePerGap = 1.25;
  const auto period = static_cast<double>(schedule.period().value_or(0));
  if (steps >= period) return 1;
  const double part = steps / period;
  if (treats_nodes_alike(schedule)) return swing_limit(1 - part);
  return kStablePerGap * part * (1 - std::pow(schedule_rate(schedule).per_round, period));
}

}  // namespace

PushGains gains_of(const RunParameters& a) {
  if (!needs_all_links(a.schedule.get())) return {};
  return push_gains(*a.schedule, static_cast<std::uint64_t>(a.mix.steps()));
}

// The weights of a schedule are known in advance, and the automatic step size allows for them.
double share_of_step(const RunParameters& a, double step_size, double weight) {
  constexpr double kLongestStep = 1.5;  // times 1 / L; the rules allow at most 1
  const double length = step_size * a.local_steps * a.constants.smoothness;
  const bool follows_rule = a.has_automatic_step && a.optimizer.kind == "sgd" && length <= 1;
  const bool is_too_long = follows_rule && !a.schedule && length > kLongestStep * weight;
  return is_too_long ? kLongestStep * weight / length : 1;
}

// min(1, 5 (1 - high)) / L is stable while low >= -1/3. Below that, the sharp limit
// (1 - low^2) / (|low| L) takes over.
double tracking_step_size(const RunParameters& a) {
  double step = std::min(1.0, 5 * (1 - a.mix.high));
  if (a.mix.low < 0) step = std::min(step, swing_limit(-a.mix.low));
  if (needs_all_links(a.schedule.get()) && a.mix.high > 0) step = std::min(step, one_way_limit(a));
  if (a.schedule) step = std::min(step, part_of_period_limit(*a.schedule, a.mix.steps()));
  // Coarse vectors mix as if the spectral gap were gamma times smaller, and their copies lag.
  if (a.codec && !a.codec.entry->precise)
    step = std::min(step, a.codec.gamma * std::min(0.5, 1 - a.mix.high));
  return step / a.constants.smoothness;
}

double push_step_size(const RunParameters& a) {
  const double slem = std::max(std::abs(a.mix.low), std::abs(a.mix.high));
  return std::min(tracking_step_size(a), (1 - slem) / a.constants.smoothness);
}

}  // namespace starling::algorithms
