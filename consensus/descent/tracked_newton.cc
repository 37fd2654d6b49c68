#include "consensus/descent/tracked_newton.h"

#include "consensus/descent/tracking_mix.h"

namespace starling::descent {

namespace {
constexpr const char* kTrackedModel = "tracked.model";  // its name in a snapshot
}  // namespace

template <class Real>
TrackedNewton<Real>::TrackedNewton(Context<Real>& self) : self_(self) {
  own_.keep_in(fit_);
  fit_.keep("tracked.x", x_);
  fit_.keep(kTrackedModel, model_);
  fit_.keep("tracked.value", value_);
  fit_.keep("length", length_);
  fit_.keep("remixes", remixes_);
  fit_.keep("largest_decrement", largest_decrement_);
  fit_.keep("least_decrement", least_decrement_);
  fit_.keep("waited", waited_);
}

template <class Real>
Column TrackedNewton<Real>::model_of(const Iterate& point) const {
  Column model(point.hessian.size() + point.x.size());
  model << point.hessian, point.gradient - packed_product(point.hessian, point.x);
  return model;
}

template <class Real>
Iterate TrackedNewton<Real>::tracked_iterate() const {
  Iterate here;
  here.x = x_;
  here.hessian = model_.head(packed_size(x_.size()));
  here.gradient = packed_product(here.hessian, x_) + model_.tail(x_.size());
  here.value = model_.allFinite() ? value_ : INFINITY;
  here.size = std::abs(value_);
  return here;
}

// The value is NaN if a mix could not add up the model.
template <class Real>
Task<Iterate> TrackedNewton<Real>::evaluate(Column z) {
  auto& scales = self_.parameters().objective_scale;
  constexpr double kLargest = std::numeric_limits<Real>::max() / 1e3;
  const Index d = problem_.dimension;
  const bool keeps_hessian = problem_.quadratic() && own_.hessian.size() > 0;
  Iterate point;
  point.x = problem_.feasible(std::move(z));
  point.gradient.setZero(d);
  Column square = Column::Zero(keeps_hessian ? 0 : d * d);
  const starling_derivatives wanted = {point.x.data(), nullptr, &point.value, point.gradient.data(),
                                       keeps_hessian ? nullptr : square.data()};
  co_await self_.derivatives(wanted);
  const double scale = scales.empty() ? 1 : scales[self_.rank()];
  point.value *= scale;
  point.gradient *= scale;
  point.hessian = keeps_hessian ? own_.hessian : Column(scale * packed_from(square, d));
  if (!std::isfinite(point.value) || !(model_of(point).array().abs() < kLargest).all())
    point.value = NAN;
  co_return std::move(point);
}

// Returns the flags that any node has given.
template <class Real>
Task<std::uint32_t> TrackedNewton<Real>::mix(Column& x, Column& model, double& value,
                                             std::uint32_t flags) {
  auto& problem = problem_;
  Piggyback news;
  news.requests = flags;
  news.probe = value;
  news.bound = decrement_;
  co_await tracking_mix(self_, {&model}, &news, 0, {&x});
  x = problem.feasible(std::move(x));
  value = news.probe;
  decrement_ = news.bound;
  co_return news.requests;
}

template <class Real>
Task<bool> TrackedNewton<Real>::begin() {
  auto& start = self_.state("x");
  if (!self_.fresh()) co_return true;
  own_ = co_await evaluate(start.template cast<double>());
  x_ = own_.x;
  model_ = model_of(own_);
  value_ = own_.value;
  const std::uint32_t flags = co_await mix(x_, model_, value_, std::isnan(value_) ? kOverflow : 0);
  fit_.value = value_ + problem_.penalty(x_);
  if (flags & kOverflow) {
    fit_.verdict = Fit::Verdict::failed;
    fit_.note = kNotFiniteAtStart;
  }
  co_return true;
}

template <class Real>
bool TrackedNewton<Real>::is_at_optimum(const Iterate& here, const Direction& direction) const {
  constexpr double kRoundingMargin = 100;
  if (problem_.stop.relative_error > 0) return false;  // the run itself measures that
  // Half of a target is for the distance between the nodes.
  if (const double target = problem_.stop.gradient_norm;
      target > 0 && 2 * fit_.gradient_norm > target)
    return false;
  const double scale =
      std::max(here.size + problem_.penalty(here.x), kLeastScale * largest_decrement_);
  return direction.decrement <=
         std::max(problem_.tolerance * scale, kRoundingMargin * direction.rounding);
}

// A loss that bends more than the tracked Hessian says may be on its way to explode.
template <class Real>
bool TrackedNewton<Real>::has_bent(const Iterate& here, const Iterate& tried) const {
  if (problem_.quadratic() || length_ < kLeastVetoedLength) return false;
  const Column move = tried.x - own_.x, step = tried.x - here.x;
  const double weight = self_.parameters().matrix.stationary[self_.rank()];
  const double bend = weight * (tried.value - own_.value - inner(own_.gradient, move));
  const double promise = -inner(here.gradient, step) - problem_.penalty_change(here.x, tried.x);
  return bend > kMostBend * std::max(promise, inner(move, packed_product(here.hessian, move))) +
                    problem_.by_precision(1e-12, 1e-5) * std::abs(own_.value);
}

template <class Real>
Task<bool> TrackedNewton<Real>::step() {
  auto& problem = problem_;
  const Iterate here = tracked_iterate();
  const Direction direction = newton_.direction(here);
  fit_.gradient_norm = length_of(problem.subgradient(here.x, here.gradient));
  decrement_ = std::isfinite(direction.decrement) ? std::max(direction.decrement, 0.0) : 0;
  std::uint32_t flags = is_at_optimum(here, direction) ? 0 : kUnfinished;
  if (!std::isfinite(here.value)) flags |= kOverflow | kUnfinished;
  if (direction.is_damped && remixes_ < kMostRemixes) flags |= kIndefinite | kUnfinished;

  Column x = x_, model = model_;
  double value = value_;
  Iterate tried;
  if (!(flags & (kOverflow | kIndefinite))) {
    tried = co_await evaluate(here.x + length_ * direction.step);
    if (std::isnan(tried.value)) flags |= kOverflow;
    if (has_bent(here, tried)) flags |= kVeto;
  }
  if (!(flags & ~kUnfinished)) {
    x = tried.x;
    model += model_of(tried) - model_of(own_);
    value += tried.value - own_.value;
  }
  flags = co_await mix(x, model, value, flags);

  if (!(flags & ~kUnfinished)) {
    own_ = std::move(tried);
    x_ = std::move(x);
    model_ = std::move(model);
    value_ = value;
    length_ = std::min(1.0, kCut * length_);
    remixes_ = 0;
  } else if (flags & kIndefinite) {
    ++remixes_;
    co_await mix(x_, model_, value_, 0);
  } else {
    length_ /= kCut;
  }
  fit_.value = value_ + problem.penalty(x_);
  if (!(flags & kIndefinite)) note_progress();
  if (!(flags & kUnfinished) || waited_ >= kPatience) end(!(flags & kUnfinished));
  co_return true;
}

template <class Real>
void TrackedNewton<Real>::note_progress() {
  largest_decrement_ = std::max(largest_decrement_, decrement_);
  ++waited_;
  if (decrement_ >= kProgress * least_decrement_) return;
  least_decrement_ = decrement_;
  waited_ = 0;
}

template <class Real>
void TrackedNewton<Real>::end(bool has_converged) {
  fit_.verdict = has_converged ? Fit::Verdict::converged : Fit::Verdict::failed;
  if (!has_converged)
    fit_.note =
        "no step lowers the objective, but this is no optimum: the function must be smooth, "
        "bounded below and free of noise, and its derivatives must belong to its value";
}

bool has_tracked_hessian(const Snapshot& snapshot) {
  return std::ranges::any_of(snapshot.states, [](const Snapshot::State& state) {
    return state.name.ends_with(kTrackedModel);
  });
}

template class TrackedNewton<float>;
template class TrackedNewton<double>;

}  // namespace starling::descent
