#include "consensus/algorithms/correction.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "consensus/mixing/chebyshev.h"

namespace starling::algorithms {

namespace {

// The contraction of all mixes of one mean together, just below the rounding of float32.
constexpr double kMeanContraction = 1e-8;
constexpr double kUnitRoundoff = 0x1p-24;  // the largest relative error of one operation
// The time between two anchors doubles within these limits. They count steps per mix of a mean.
constexpr double kShortestPeriod = 8, kLongestPeriod = 256;
constexpr double kMostMixesOfMean = 1 << 21;  // a float must count the steps of the first period

// Chebyshev's iteration as in chebyshev_mix(), with a whole mix of the plan as its step. Its
// interval reaches down to -high, so it amplifies nothing if the plan's lower end is wrong.
struct MeanPlan {
  explicit MeanPlan(const MixPlan& plan) {
    const double high = std::max(plan.high, 0.0), low = std::min(plan.low, -high);
    scale = 2 / (2 - low - high);
    radius = (high - low) * scale / 2;
    // Only + - * /, so that all processors count the same number of mixes.
    double contraction = radius;
    for (double omega = 2; contraction > kMeanContraction && mixes < kMostMixesOfMean; ++mixes) {
      omega = next_omega(radius, omega);
      contraction *= omega * radius / 2;
    }
  }

  double scale = 1, radius = 0;
  int mixes = 1;
};

// The mean of v over all nodes, without a codec.
template <class Real>
Task<Vector<Real>> mean_over_nodes(Context<Real>& self, const Vector<Real>& v) {
  auto& one_mix = self.plan();
  const MeanPlan plan(one_mix);
  Vector<Real> now = v, before = v;
  double omega = 2;
  for (int k = 0; k < plan.mixes; ++k) {
    self.set_monitors(true);
    auto mixing = self.mix(now);
    self.set_monitors(false);
    const auto& mixed = co_await mixing;
    if (k > 0) omega = next_omega(plan.radius, omega);
    const auto momentum = static_cast<Real>(k > 0 ? omega : 1);
    before += momentum * ((now - before) + static_cast<Real>(plan.scale) * (mixed - now));
    now.swap(before);
  }
  co_return std::move(now);
}

}  // namespace

template <class Real>
Correction<Real>::Correction(Context<Real>& self, Vector<Real>* values)
    : self_(self), values_(values) {
  if (sizeof(Real) == sizeof(float) && (self.parameters().codec || !self.parameters().has_noise()))
    anchor_ = &self.state("anchor");
}

template <class Real>
Vector<Real> Correction<Real>::apart(const Vector<Real>& v, Vector<Real>& mixed) {
  if (!anchor_) return self_.evaluate(v - mixed);
  Vector<Real> difference = self_.evaluate((v - *anchor_) - mixed);
  mixed += *anchor_;
  return difference;
}

// The measured mean has rounding errors of its own. Subtracting only these would move a model that
// has come to rest. They grow with the size of the corrections, which travels as a last entry.
template <class Real>
Task<bool> Correction<Real>::remove_mean() {
  auto& values = *values_;
  const Eigen::Index d = values.size();
  Vector<Real> with_size(self_.pool(), d + 1);
  with_size.head(d) = values;
  with_size[d] = static_cast<Real>(std::sqrt(self_.dot(values, values)));
  const auto mean = co_await mean_over_nodes(self_, with_size);
  const auto error = self_.evaluate(mean.head(d));
  const double roundings = static_cast<double>(MeanPlan(self_.plan()).mixes) * self_.plan().steps();
  const double noise = kUnitRoundoff * mean[d];
  if (self_.dot(error, error) <= roundings * noise * noise) co_return false;
  add(-error);
  co_return true;
}

template <class Real>
Task<bool> Correction<Real>::end_step(const Vector<Real>& v) {
  auto& self = self_;
  if (!anchor_) co_return false;
  Vector<Real>& clock = self.state("anchor.clock", 2);
  Real &left = clock[0], &elapsed = clock[1];  // steps until the next anchor, and all until then
  if (--left > 0) co_return false;
  // A correction gets its first anchor at once, so a run has all its buffers after the first step.
  const bool is_due = elapsed > 0 || values_;
  if (is_due) {
    *anchor_ = co_await mean_over_nodes(self, v);
    if (values_) co_await remove_mean();
    // The copies of a codec belong to the old anchor, and hold rounding errors of their own.
    for (auto& [name, value] : self.states())
      if (name.starts_with("copy.")) value.setZero();
  }
  const double mixes = MeanPlan(self.plan()).mixes;
  left = static_cast<Real>(
      std::clamp<double>(elapsed, kShortestPeriod * mixes, kLongestPeriod * mixes));
  elapsed += left;
  co_return is_due;
}

template class Correction<float>;
template class Correction<double>;

}  // namespace starling::algorithms
