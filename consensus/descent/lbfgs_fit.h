#pragma once

#include "consensus/descent/curvature_pairs.h"
#include "consensus/descent/preconditioner_timer.h"
#include "consensus/descent/stopping_rule.h"

namespace starling::descent {

// The steps of L-BFGS on exact sums (algorithms/lbfgs.cc). The check of an optimum takes them, too.
//
// L-BFGS knows the curvature only along its steps, so its own end confirms nothing. But its steps
// cost less than that check. So it goes on while they bring a proof by the penalty nearer. Unless
// the problem is small or has a target for the gradient, it ends as soon as it has that proof.
//
// A wide model takes short sums (global_objective.h) until it seems to end, or a step fails. From
// then on all bits travel, so that no verdict rests on a rounded gradient.
template <class Real>
struct LbfgsFit {
  LbfgsFit(Context<Real>& self, Fit& shared, Problem problem);

  Task<bool> begin(Column x);
  Task<bool> begin(Column x, ColumnScales scales);     // of a model with an intercept
  void resume() { pairs.find_direction(here, next); }  // instead of begin(), after a restore
  Task<bool> step();
  Task<bool> use_all_bits();  // for the gradient of `here`, and all later ones

  void go_on();  // takes its verdict back

  Fit& fit;
  GlobalObjective<Real> f;
  CurvaturePairs pairs;
  StoppingRule stop;
  Iterate here;
  Direction next;

 private:
  bool is_short() const { return here.sent.size() > 0; }
  void look_for_proof(bool has_moved);
  Task<bool> renew_preconditioner_if_due();

  Context<Real>& self_;
  const starling_data data_;
  Preconditioner preconditioner_;
  PreconditionerTimer timer_;
  Iterate before_;
};

}  // namespace starling::descent
