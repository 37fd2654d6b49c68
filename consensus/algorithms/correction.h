#pragma once

// The correction of an exact algorithm, and why it needs care in float32.
//
// `extra` and its relatives add up the differences v - W v. Their mean over the nodes is 0, so the
// mean of the correction stays 0, and only then is the fixed point the optimum. A mean of e moves
// the fixed point by about e / (eta mu), and nothing in the algorithm takes e away again.
//
// Rounding adds to that mean in two places. A mix rounds at the size of v, although v - W v is
// tiny, and the sum drops what is small beside the correction. Once the nodes stand still, each
// step makes the same errors. The model then leaves the optimum at a constant speed. In float64
// that takes too long to see. In float32, this class does three things:
//
//   1. It mixes v - anchor instead of v. The anchor is an earlier mean of v, and so the same on
//      all nodes up to rounding. The differences stay, but the mix rounds at the size of
//      v - anchor, which vanishes as the run converges.
//   2. It carries what the sum has dropped into the next step (Kahan).
//   3. With each new anchor, it also measures the mean of the correction, and subtracts it. That
//      removes the errors of the early steps, and those of a checkpoint without these states.
//
// The two means take further mixes, which count as those of the monitor. So the anchors become
// rarer as the run goes on. The noise of mini-batches makes the errors cancel, so then there are
// none. But a codec keeps each error in its copies, and repeats it in every later step.

#include "consensus/program/context.h"

namespace starling::algorithms {

// sum += change. In float32, the state "lost" keeps what the rounding of the sum has dropped.
template <class Real, class Expression>
void accumulate(Context<Real>& self, Vector<Real>& sum,
                const Eigen::MatrixBase<Expression>& change) {
  if constexpr (sizeof(Real) == sizeof(double)) {
    sum += change;
  } else {
    Vector<Real>& lost = self.state("lost");
    for (Eigen::Index k = 0; k < sum.size(); ++k) {
      const double exact = (double{change[k]} + lost[k]) + sum[k];
      sum[k] = static_cast<Real>(exact);
      lost[k] = static_cast<Real>(exact - sum[k]);
    }
  }
}

// Keeps the mean of a correction at 0. In float64, it computes just the plain formulas.
//
// Keeps     in float32, if it takes anchors: "anchor" and "lost" of d, and "anchor.clock".
//           Zeros are a valid start.
// Requires  a static graph; all nodes call end_step() once in each step, after its other mixes.
template <class Real>
class Correction {
 public:
  // values: the correction; null for an algorithm that needs only the anchor.
  Correction(Context<Real>& self, Vector<Real>* values);

  // Begins the mix of v.
  Pending<Real> mix(const Vector<Real>& v) {
    return anchor_ ? self_.mix(v - *anchor_) : self_.mix(v);
  }
  // Returns v - W v, and turns `mixed`, the result of mix(v), into W v.
  Vector<Real> apart(const Vector<Real>& v, Vector<Real>& mixed);

  // Adds a multiple of what apart() has returned.
  template <class Expression>
  void add(const Eigen::MatrixBase<Expression>& change) {
    if (anchor_)
      accumulate(self_, *values_, change);
    else
      *values_ += change;
  }

  // Returns whether it has taken a new anchor. v: near the vector of the next mix.
  Task<bool> end_step(const Vector<Real>& v);

 private:
  Task<bool> remove_mean();

  Context<Real>& self_;
  Vector<Real>* values_;
  Vector<Real>* anchor_ = nullptr;  // null: plain formulas
};

extern template class Correction<float>;
extern template class Correction<double>;

}  // namespace starling::algorithms
