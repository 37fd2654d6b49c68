#include "consensus/descent/tracked_objective.h"

namespace starling::descent {

namespace {

constexpr int kMostSettlingMixes = 14;

}  // namespace

template <class Real>
TrackedObjective<Real>::TrackedObjective(Context<Real>& self, const Problem& problem,
                                         const ColumnScales& scales)
    : self_(self), problem_(problem), scales_(scales) {
  self.fit().keep("own.x", own_.x);
  self.fit().keep("own.value", own_.value);
  self.fit().keep("own.gradient", own_.gradient);
  self.fit().keep("largest", largest_);
  self.fit().keep("doublings", doublings_);
  self.fit().keep("model.copy", short_model_->copy);
  self.fit().keep("model.apart", short_model_->apart);
}

// A snapshot without y is of a step with y = x.
template <class Real>
void TrackedObjective<Real>::resume_at(const Column& x) {
  if (own_.x.size() == 0) own_.x = x;
}

// That halves the hops, but costs about a seventh more steps, with their passes and bytes. Only of
// a linear model is the work of a pass known.
template <class Real>
bool TrackedObjective<Real>::mixes_at_once() const {
  constexpr std::uint64_t kWorkOfHop = 2'000'000, kWorkOfValue = 100;  // a hop takes 1 ms
  const ProblemSize& size = self_.constants().size;
  const int hops = std::max(self_.plan().steps(), self_.parameters().tracking_rounds);
  return problem_.linear && doublings() == 0 &&
         size.gradient_work + kWorkOfValue * static_cast<std::uint64_t>(problem_.dimension) <=
             kWorkOfHop * static_cast<std::uint64_t>(hops);
}

// With l1 or bounds, rounding would push x off its kinks, and the tracker does not tend to 0.
template <class Real>
bool TrackedObjective<Real>::mixes_short() const {
  return problem_.has_short_messages && problem_.smooth() && doublings() == 0 &&
         !self_.plan().relay;
}

template <class Real>
Tracked TrackedObjective<Real>::as_model(Column& x) const {
  if (!mixes_short() || self_.parameters().schedule) return {&x};
  return {&x, short_model_, ShortMix::Copy::kept};
}

template <class Real>
Tracked TrackedObjective<Real>::as_tracker(Column& s) const {
  if (!mixes_short()) return {&s};
  return {&s, short_tracker_,
          self_.parameters().schedule ? ShortMix::Copy::none : ShortMix::Copy::new_in_each_mix};
}

// After a switch, or from a snapshot without a copy. The first mix would move x by far more than
// the steps do, so it mixes a spare one.
template <class Real>
Task<bool> TrackedObjective<Real>::renew_copy_of_model() {
  auto& copy = short_model_->copy;
  if (std::exchange(graph_of_copy_, &self_.parameters()) != &self_.parameters()) copy.resize(0);
  Column spare;
  if (copy.size() > 0 || !as_model(spare).rounded) co_return false;
  spare = own_.x;
  co_await mix(as_model(spare), nullptr);
  co_return true;
}

// Mixes until no v moves by more than this share of its length. The number travels with it.
template <class Real>
Task<bool> TrackedObjective<Real>::settle(Tracked tracked, double& number, double tolerance,
                                          bool is_slope) {
  auto& v = *tracked.values;
  const auto size = [&](const Column& u) { return is_slope ? length(u) : length_of(u); };
  bool has_moved = true;
  for (int k = 0; k < kMostSettlingMixes; ++k) {
    Piggyback news;
    news.requests = has_moved;
    news.probe = number;
    const Column before = v;
    co_await mix(tracked, &news);
    number = news.probe;
    if (news.requests == 0) break;
    has_moved = size(v - before) > tolerance * size(v);
  }
  co_return true;
}

template <class Real>
Task<bool> TrackedObjective<Real>::evaluate(const Column& x, Iterate& own) {
  auto& scales = self_.parameters().objective_scale;
  own.x = x;
  own.gradient.setZero(x.size());
  co_await self_.derivatives({x.data(), nullptr, &own.value, own.gradient.data(), nullptr},
                             problem_.some_columns());
  if (!std::isfinite(own.value)) own.gradient.setConstant(NAN);
  if (scales.empty()) co_return true;
  own.value *= scales[self_.rank()];
  own.gradient *= scales[self_.rank()];
  co_return true;
}

template <class Real>
Task<ColumnScales> TrackedObjective<Real>::column_scales() {
  auto& scales = self_.parameters().objective_scale;
  constexpr double kTolerance = 1e-2;
  Column figures = ColumnScales::figures_of(problem_, self_.data());
  if (!scales.empty()) figures *= scales[self_.rank()];
  double unused = 0;
  // Without an intercept, neighboring columns may have very different units.
  const Tracked tracked = problem_.intercept ? as_tracker(figures) : Tracked{&figures};
  if (figures.size() > 0) co_await settle(tracked, unused, kTolerance);
  co_return ColumnScales::of(problem_, figures);
}

template <class Real>
Task<Iterate> TrackedObjective<Real>::start(Column model) {
  auto& problem = problem_;
  constexpr double kTolerance = 1e-5;
  Iterate here;
  co_await settle(as_model(model), here.value, kTolerance);
  here.x = problem.feasible(std::move(model));
  co_await evaluate(here.x, own_);
  co_await renew(here);
  co_return std::move(here);
}

template <class Real>
Task<bool> TrackedObjective<Real>::renew(Iterate& here) {
  auto& tracker = here.gradient;
  constexpr double kTolerance = 0.5;  // two more mixes leave a thousandth
  tracker = own_.gradient;
  here.value = own_.value;
  largest_ = length(tracker);
  co_await settle(as_tracker(tracker), here.value, kTolerance, true);
  if (!tracker.allFinite()) here.value = INFINITY;
  here.size = std::abs(here.value);
  co_return true;
}

template <class Real>
bool TrackedObjective<Real>::needs_renewal(const Iterate& here) const {
  constexpr double kMargin = 1e3, kGain = 64;
  return kMargin * rounding() > length(problem_.subgradient(here.x, here.gradient)) &&
         largest_ > kGain * std::max(length(own_.gradient), length(here.gradient));
}

template <class Real>
Task<double> TrackedObjective<Real>::try_point(Column& z) {
  auto& problem = problem_;
  co_await renew_copy_of_model();
  if (!mixes_at_once()) co_await mix(as_model(z), nullptr);
  z = problem.feasible(std::move(z));
  co_await evaluate(z, tried_);
  constexpr double kLargest = std::numeric_limits<Real>::max() / 1e3;  // that a mix can add up
  if (!(tried_.gradient.array().abs() < kLargest).all()) co_return NAN;
  const double weight = self_.parameters().matrix.stationary[self_.rank()];
  co_return weight* inner(tried_.gradient - own_.gradient, z - own_.x) / 2;
}

template <class Real>
Task<std::uint32_t> TrackedObjective<Real>::track(const Iterate& here, Iterate& there,
                                                  std::uint32_t flags) {
  auto& tracker = there.gradient;
  Piggyback news;
  news.requests = flags;
  news.probe = here.value;
  news.bound = length(problem_.subgradient(here.x, here.gradient));
  tracker = here.gradient;
  if (!(flags & kVeto)) {
    tracker += tried_.gradient - own_.gradient;
    news.probe += tried_.value - own_.value;
  }
  const double entered = length(tracker);
  const bool with_x = mixes_at_once();
  const Tracked beside = with_x ? as_model(there.x) : Tracked();
  co_await tracking_mix(self_, as_tracker(tracker), &news, doublings(), beside);
  if (with_x) there.x = problem_.feasible(std::move(there.x));
  if (!(news.requests & kVeto)) largest_ = std::max(largest_, entered);
  steepest_ = news.bound;
  there.value = news.probe;
  there.size = std::abs(there.value);
  co_return news.requests;
}

template class TrackedObjective<float>;
template class TrackedObjective<double>;

}  // namespace starling::descent
