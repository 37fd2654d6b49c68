#pragma once

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <functional>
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
