#include "consensus/descent/tracked_fit.h"

#include "consensus/descent/gap_bound.h"

namespace starling::descent {

namespace {

// Lengths of steps, in the scales of the columns.
constexpr double kFirstLength = 0.01, kFirstGrowth = 100, kGrowth = 2, kCut = 4;
constexpr double kMostBend = 4;         // of one node, relative to what the whole step promises
constexpr double kProgress = 0.9;       // of the least slope so far
constexpr double kPatience = 20;        // steps without a sign of progress
constexpr double kSteep = 1000;         // times the least slope: no point to begin again from
constexpr double kMostRemedies = 8;     // without a better point
constexpr double kCaution = 10;         // by which a decrement may be too small
constexpr double kShareOfTarget = 0.5;  // for a proof; the rest is for the error of the trackers
constexpr int kMostDoublings = 3;

// Flags, beside the veto. Each says that some node ...
constexpr std::uint32_t kOpen = 2;      // is not at the optimum
constexpr std::uint32_t kStuck = 4;     // cannot get there
constexpr std::uint32_t kHigher = 8;    // has not come down since the last sign of progress
constexpr std::uint32_t kRounded = 16;  // needs new trackers

template <class Real>
Problem tracked_problem(const Context<Real>& self) {
  Problem problem = problem_of(self);
  problem.stop.gradient_norm /= 2;  // the rest is for the distance between the nodes
  return problem;
}

}  // namespace

template <class Real>
TrackedFit<Real>::TrackedFit(Context<Real>& self) : self_(self), problem_(tracked_problem(self)) {
  here.keep_in(fit_);
  fit_.keep("longest", longest_);
  fit_.keep("vetoes", vetoes_);
  fit_.keep("best_x", best_x_);
  fit_.keep("best_decrement", best_decrement_);
  fit_.keep("remedies", remedies_);
  fit_.keep("height", height_);
  fit_.keep("waited", waited_);
  fit_.keep("best_slope", best_slope_);
  fit_.keep("rests", rests_);
  fit_.keep("renewals", renewals_);
  fit_.keep("agreed", agreed_);
}

template <class Real>
Task<bool> TrackedFit<Real>::begin() {
  auto& model = self_.state("x");
  if (!self_.fresh()) {
    f_.resume_at(here.x);
    pairs_.find_direction(here, direction_);
    co_return true;
  }
  ColumnScales scales = co_await f_.column_scales();
  pairs_.set_scales(std::move(scales));
  co_await start_at(problem_.narrowed(model));
  best_x_ = here.x;
  co_return true;
}

// A value that is not finite reaches the trackers of all nodes, so all fail together.
template <class Real>
Task<bool> TrackedFit<Real>::start_at(Column x) {
  auto& point = here;
  point = co_await f_.start(std::move(x));
  pairs_.clear();
  pairs_.find_direction(here, direction_);
  longest_ = kFirstLength;
  vetoes_ = height_ = waited_ = agreed_ = 0;
  rule_.restart();
  fit_.value = here.value + problem_.penalty(here.x);
  if (!std::isfinite(here.value)) rule_.give_up(here, direction_);
  co_return true;
}

template <class Real>
bool TrackedFit<Real>::is_stalled() const {
  return waited_ >= kPatience;
}

// What this node says about the point from which it steps.
template <class Real>
std::uint32_t TrackedFit<Real>::judge() {
  if (vetoes_ == 0) rule_.judge(here, direction_);
  if (fit_.verdict == Fit::Verdict::running &&
      may_end_by_proof(problem_, self_.data(), here, direction_, kShareOfTarget))
    rule_.accept(here, direction_);
  if (is_stalled() && fit_.verdict == Fit::Verdict::running) {
    Direction at_best = direction_;
    at_best.decrement = kCaution * std::max(best_decrement_, -height_);
    rule_.give_up(here, at_best);
  }
  const Fit::Verdict own = std::exchange(fit_.verdict, Fit::Verdict::running);
  fit_.findings = nullptr;  // they would differ from node to node
  return (own == Fit::Verdict::converged ? 0 : kOpen) | (own == Fit::Verdict::failed ? kStuck : 0) |
         (height_ < 0 ? 0 : kHigher) | (f_.needs_renewal(here) ? kRounded : 0);
}

template <class Real>
Task<bool> TrackedFit<Real>::step() {
  auto& there = there_;
  if (rests_ > 0) {  // the agreement round needs a mix, whose rounding must not move x
    auto mixing = self_.mix(self_.state("x"));
    co_await mixing;
    co_return true;
  }
  std::uint32_t flags = judge();
  std::string note = std::exchange(fit_.note, std::string());
  const double whole = length_of_step(direction_.step);
  const double length = whole > longest_ ? longest_ / whole : 1;
  there.x = here.x + length * direction_.step;
  for (const auto& [k, low, high] : direction_.ranges)
    there.x[k] = std::clamp(there.x[k], low, high);
  const double bend = co_await f_.try_point(there.x);
  // A shorter step does not help against what the mix alone has moved.
  const Column& from = f_.evaluated();
  const double moved = length_of_step(there.x - from);
  const double promise =
      std::abs(inner(here.gradient, there.x - from) + problem_.penalty_change(from, there.x));
  if (std::isnan(bend) || (bend > kMostBend * promise && kCut * length * whole > moved))
    flags |= f_.kVeto;
  flags = co_await f_.track(here, there, flags);

  // A target for the gradient must hold twice, so that the models have come together.
  agreed_ = flags & (kOpen | kRounded) ? 0 : agreed_ + 1;
  if (agreed_ > (problem_.stop.gradient_norm > 0 && !is_stalled() ? 1 : 0)) {
    rests_ = problem_.stop.uses_whole_budget;
    if (rests_ == 0) fit_.verdict = Fit::Verdict::converged;
    fit_.note = std::move(note);
    if (is_stalled()) here.x = best_x_;
    co_return true;
  }
  note_progress(!(flags & kHigher));
  if (flags & kStuck) {
    co_await take_remedy();
    co_return true;
  }
  if (flags & f_.kVeto) {
    ++vetoes_;
    longest_ = length * whole / kCut;
  } else {
    advance(there);
  }
  if (flags & kRounded) {
    co_await f_.renew(here);
    if (++renewals_ == 1) rule_.forget_start();  // only once, because x may tend to 0
    pairs_.find_direction(here, direction_);
  }
  fit_.value = here.value + problem_.penalty(here.x);
  co_return true;
}

template <class Real>
void TrackedFit<Real>::note_progress(bool has_come_down) {
  const bool is_best = f_.steepest() < kProgress * best_slope_;
  if (is_best) {
    best_x_ = here.x;
    best_slope_ = f_.steepest();
    best_decrement_ = direction_.decrement;
    remedies_ = 0;
  } else if (f_.steepest() < kGrowth * best_slope_ && !pairs_.empty()) {
    best_decrement_ = std::min(best_decrement_, direction_.decrement);  // pairs of noise inflate it
  }
  ++waited_;
  if (is_best || (waited_ == kPatience && has_come_down)) waited_ = height_ = 0;
}

template <class Real>
void TrackedFit<Real>::advance(Iterate& there) {
  const Column move = there.x - here.x;
  const double penalty = problem_.penalty_change(here.x, there.x), moved = length_of_step(move);
  const double promised = inner(here.gradient, move) + penalty;
  const double change = (promised + inner(there.gradient, move) + penalty) / 2;
  // Along a flat direction, the rounding errors of the trackers would lead down for ever.
  height_ += change + f_.rounding() * moved;
  // The share of the promise that the step has kept: 1 on a plane, and 1/2 at the best length.
  const double kept = promised != 0 ? -change / std::abs(promised) : 0;
  const bool was_a_probe = pairs_.empty() && vetoes_ == 0 && kept > 0.75;
  longest_ = moved * (was_a_probe ? kFirstGrowth : std::clamp(1 + 2 * kept, 1 / kGrowth, kGrowth));
  vetoes_ = 0;
  f_.accept();
  std::swap(here, there);
  pairs_.advance(here, there, direction_);
}

template <class Real>
Task<bool> TrackedFit<Real>::take_remedy() {
  auto& best = best_x_;
  if (remedies_ == kMostRemedies) {
    here.x = best;
    fit_.verdict = Fit::Verdict::failed;
    fit_.note =
        "no step lowers the objective, but this is no optimum: " +
        std::string(problem_.linear
                        ? "the problem is too ill-conditioned for gossip; use "
                          "shared.algorithm.kind = \"newton\", or a larger shared.objective.l2"
                        : "the function must be smooth, bounded below and free of noise, and the "
                          "gradient must belong to its value");
    co_return false;
  }
  if (f_.doublings() < kMostDoublings) f_.mix_better();
  ++fit_.remedies;
  // The same start would lead the same way. That may also cross a long, flat valley.
  const bool goes_back = ++remedies_ == 1 || !(f_.steepest() < kSteep * best_slope_);
  co_await start_at(goes_back ? best : here.x);
  co_return true;
}

template class TrackedFit<float>;
template class TrackedFit<double>;

}  // namespace starling::descent
