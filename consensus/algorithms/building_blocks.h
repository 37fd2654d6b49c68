#pragma once

// What several algorithms share.

#include "consensus/algorithms/registry.h"
#include "topology/schedules/one_way.h"

namespace starling::algorithms {

// The local work between two mixes: E gradient steps on this node's own objective, each with a
// correction against drift.
//
//   z_0 = x,  z_{e+1} = z_e - eta grad f_i(z_e) - share * shift,      result: z_E
//
// The configured optimizer replaces the step eta grad f_i(z_e). With m = shared.algorithm.pull > 0,
// the gradient gets m (z_e - x) in addition, as in FedProx [LiEtAl2020]. steps: E; 0 takes
// shared.algorithm.local_steps.
//
// Requires  shift has d values, or is null for no correction; x and shift do not change until the
//           result is there.
template <class Real>
Task<Vector<Real>> local_steps(Context<Real>& self, const Vector<Real>& x,
                               const Vector<Real>* shift = nullptr, Real share = 0, int steps = 0);

// The proximal step for the terms of the objective without a gradient; nothing if there are none.
//
//   x <- argmin_z |z - x|^2 / (2 eta) + l1 |z|_1,   lower <= z <= upper
template <class Real>
void proximal_step(const Context<Real>& self, Vector<Real>& x);

// A codec never forgets a rounding error in (I - W) copy, and adds it to the mean of each mix. A
// tracker would add these up. But it tends to 0, so in float32 its copy may fade, and the error
// with it.
//
// Requires  the tracker is the second vector that a step mixes, and its mix has finished.
template <class Real>
void fade_copy_of_tracker(Context<Real>& self) {
  constexpr double kFading = 1.0 / 16;  // of the share of a difference that the codec passes on
  const Codec& codec = self.parameters().codec;
  if (sizeof(Real) == sizeof(double) || !codec) return;
  const auto kept = static_cast<Real>(1 - kFading * codec.entry->delta(codec));
  self.state("copy.1") *= kept;
  self.state("copy.1.apart") *= kept;
}

// The update of a tracker:  y = mixed + now - before.
//
// A tracker never forgets a rounding error, and the limit of the run moves with their sum. So in
// float32, the state "lost" carries what the rounding of y has dropped into the next step (Kahan).
template <class Real>
void track(Context<Real>& self, Vector<Real>& y, const Vector<Real>& mixed, const Vector<Real>& now,
           const Vector<Real>& before) {
  if constexpr (sizeof(Real) == sizeof(double)) {
    y = mixed + now - before;
  } else {
    Vector<Real>& lost = self.state("lost");
    for (Eigen::Index k = 0; k < y.size(); ++k) {
      const double sum = (double{now[k]} - before[k]) + mixed[k] + lost[k];
      y[k] = static_cast<Real>(sum);
      lost[k] = static_cast<Real>(sum - y[k]);
    }
    fade_copy_of_tracker(self);
  }
}

// The automatic step size of gradient tracking, on undirected and on directed graphs.
double tracking_step_size(const RunParameters& parameters);
double push_step_size(const RunParameters& parameters);
// By how much the weights of push-sum magnify a step; 1 unless the graph is directed.
PushGains gains_of(const RunParameters& parameters);
// Push-sum divides a step by the weight of the node. One that does not wait for its neighbors may
// give away nearly all of that weight, and then takes only this share of an automatic step.
// step_size: the one in use, which an estimate of the spectrum may have changed.
double share_of_step(const RunParameters& parameters, double step_size, double weight);

}  // namespace starling::algorithms
