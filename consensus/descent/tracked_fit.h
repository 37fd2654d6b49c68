#pragma once

#include "consensus/descent/curvature_pairs.h"
#include "consensus/descent/stopping_rule.h"
#include "consensus/descent/tracked_objective.h"

namespace starling::descent {

// The steps of L-BFGS on tracked gradients (algorithms/gossip_lbfgs.cc).
//
// No node knows f well enough for a line search. Each one judges its own copies instead, and the
// flags of all nodes decide together:
//
//   length   The first step is short. Each further one may at most double, and halves after a step
//            that has led up.
//   veto     A node whose loss rises far above its tangent makes all try a shorter step.
//   end      The fit has converged if the StoppingRule of every node says so, or the penalty
//            proves it for its tracked gradient. Only the check that follows confirms that.
//   remedy   If the nodes neither find a smaller slope nor come down for 20 steps, they go back to
//            their best point, forget their pairs, and mix twice as long. After several remedies
//            in vain, the fit fails.
//
// The slopes at both ends of a step tell whether it leads down. The tracked value does not: its
// error is of the first order in the step, and the decrease only of the second.
template <class Real>
class TrackedFit {
 public:
  explicit TrackedFit(Context<Real>& self);

  Task<bool> begin();  // at the model of this node, or from a snapshot
  Task<bool> step();   // one gradient; sets the verdict of the Fit
  const Problem& problem() const { return problem_; }
  Iterate here;

 private:
  double length_of_step(const Column& step) const {
    return std::sqrt(inner(step, pairs_.scales().diagonal.cwiseProduct(step)));
  }
  bool is_stalled() const;
  std::uint32_t judge();
  void note_progress(bool has_come_down);
  void advance(Iterate& there);
  Task<bool> take_remedy();
  Task<bool> start_at(Column x);

  Context<Real>& self_;
  Fit& fit_ = self_.fit();
  const Problem problem_;
  CurvaturePairs pairs_{problem_, self_.constants().size, fit_};
  TrackedObjective<Real> f_{self_, problem_, pairs_.scales()};
  StoppingRule rule_{problem_, fit_, Order::gradient};
  Direction direction_;
  Iterate there_;
  double longest_ = 0;  // of the next step, in the scales of the columns
  double vetoes_ = 0;   // of the present direction
  Column best_x_;       // where the slope was least
  double best_slope_ = INFINITY, best_decrement_ = 0;
  double remedies_ = 0;  // since then
  double waited_ = 0;    // steps since the last sign of progress
  double height_ = 0;    // their change of F
  double renewals_ = 0;  // of the trackers
  double rests_ = 0;     // 1: at the optimum, until the budget is used
  double agreed_ = 0;    // steps in a row in which all nodes were at the optimum
};

}  // namespace starling::descent
