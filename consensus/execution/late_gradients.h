#pragma once

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <string>
#include <utility>

#include "consensus/execution/events.h"

namespace starling::execution {

// Makes a job that computes the requested gradient. The job may outlive the request.
template <class Real>
void copy_request(const GradientOperation<Real>& request, GradientOperation<Real>& job) {
  job.at = request.at;
  if (job.result.size() != job.at.size()) job.result = request.result;
  job.sampling = request.sampling;
  job.draw = request.draw;
}

// Whether secants correct late gradients.
inline bool uses_secants(const SynchronySettings& settings, bool mini_batches) {
  return settings.correction == "auto" ? !mini_batches : settings.correction == "secant";
}

// The last two gradients of one node. They replace a gradient that is not ready in time.
//
//   a, a'   where the last two gradients were taken;      g, g'   those gradients
//   result  g + c (g - g'),      c = <a - a', x - a> / |a - a'|^2, clipped to [0, 2]
//
// The secant (g - g') shows how the gradient changes along the way of x, and so corrects for the
// way from a to x. If x stands still, the result is exact: algorithms keep their fixed points.
//
// Keeps     a, g, a', g': 4d.
template <class Real>
class LateGradients {
 public:
  // bound: the largest age in steps. correct: whether to use the secant; mini-batches make it
  // noise.
  LateGradients(std::uint64_t bound, bool correct) : bound_(bound), correct_(correct) {}

  // Takes a finished gradient, which was requested in this step. Its vectors become unspecified.
  void add(GradientOperation<Real>& finished, std::uint64_t step);
  bool empty() const { return last_.gradient.size() == 0; }
  // Whether the last gradient is young enough to be used in this step.
  bool usable(std::uint64_t step) const { return !empty() && step - last_.step <= bound_; }
  bool taken_at(const Vector<Real>& x) const {
    return last_.at.size() == x.size() &&
           std::equal(x.data(), x.data() + x.size(), last_.at.data());
  }
  // Sets value, result and `late` of a request, and returns the age of the result in steps.
  //
  // Requires  a gradient has been added.
  std::uint64_t answer(GradientOperation<Real>& request, std::uint64_t step) const;

 private:
  struct Taken {
    Vector<Real> at, gradient;
    double value = 0;
    std::uint64_t step = 0;
  };
  Real share_of_secant(const Vector<Real>& x) const;

  const std::uint64_t bound_;
  const bool correct_;
  Taken last_, before_;
};

// Estimates m, the time in which half of the nodes finish a gradient. The nodes compare no clocks
// and keep no list of speeds. They find the median by gradient tracking:
//
//   b         1 if this node needed longer than m, else 0
//   p      <- mix(p + b - (b of the step before))      tracks the fraction of such nodes
//   log m  <- mix(log m + 0.1 (p - 1/2))               starts at the mean of all nodes
//
// The mixes of the piggyback carry p and log m.
class GradientPace {
 public:
  // The latest gradient took this time. Or it is still being computed, since this time.
  void observe(double seconds) { latest_ = std::max(seconds, kShortest); }
  // At the start of a step, before its first mix.
  void enter(Piggyback& piggyback) {
    if (latest_ == 0) return;
    if (!std::exchange(started_, true)) {
      piggyback.log_pace += std::log(latest_);
      return;
    }
    const double slow = latest_ > median_ ? 1 : 0;
    median_ =
        std::exp(piggyback.log_pace);  // as mixed in the last step, so almost equal everywhere
    piggyback.slow += slow - std::exchange(entered_, slow);
    piggyback.log_pace += kGain * (piggyback.slow - 0.5);
  }
  // m; infinite until the nodes have mixed their first times.
  double median() const { return median_; }

 private:
  static constexpr double kGain = 0.1, kShortest = 1e-6;
  bool started_ = false;
  double latest_ = 0, entered_ = 0;
  double median_ = std::numeric_limits<double>::infinity();
};

// Which gradient a node used for a request of its algorithm (Event::gradient): the sum of what
// happened since the previous answer, in this order.
struct LateDecision {
  static constexpr unsigned kFinishedBefore = 1;  // an older job, before this request
  static constexpr unsigned kBegan = 2;           // a job at the point of this request
  static constexpr unsigned kFinished = 4;        // the job, in time for this request
};

// Answers the requests of one node in lockstep by its recorded decisions.
template <class Real>
class LateReplay {
 public:
  using Compute = std::function<void(GradientOperation<Real>&)>;
  LateReplay(const Settings& settings, EventReader& events, Compute compute)
      : last_(settings.synchrony.bound,
              uses_secants(settings.synchrony, settings.algorithm.batch > 0)),
        events_(events),
        compute_(std::move(compute)) {}

  // Errors    ReplayError
  void answer(GradientOperation<Real>& request, std::uint64_t step);

 private:
  void finish_job();

  LateGradients<Real> last_;
  EventReader& events_;
  const Compute compute_;
  GradientOperation<Real> job_;
  bool job_runs_ = false;
  std::uint64_t job_step_ = 0;
};

}  // namespace starling::execution
