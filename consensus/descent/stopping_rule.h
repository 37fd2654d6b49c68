#pragma once

#include <string>
#include <utility>

#include "consensus/descent/gap_bound.h"
#include "consensus/descent/global_objective.h"

namespace starling::descent {

// For a linear model whose optimum lies at infinity.
std::string separation_warning(const Problem& problem);

// Decides when a fit is right, from values that all nodes share. It writes the verdict to the Fit.
//
// The decrement estimates 2 (F(x) - F*). Its ratio to F depends on the units of neither labels nor
// columns. Without a target of the user, a fit has converged if this ratio is below 1e-18 (Newton),
// or three times in a row below 1e-13 (L-BFGS, whose decrement is only an estimate). For a
// classifier, the decrement itself must be that small.
//
// A fit also ends if it cannot improve any more. It has then converged if rounding explains the
// remaining decrement, and else failed. None of this is a proof: confirmation.h follows, unless
// Newton's method has ended cleanly.
class StoppingRule {
 public:
  StoppingRule(const Problem& problem, Fit& fit, Order order);
  StoppingRule(const StoppingRule&) = delete;
  StoppingRule& operator=(const StoppingRule&) = delete;

  // After each step, and once before the first. Newton's last direction is too short to need a
  // line search, so `here` may move once more.
  void judge(Iterate& here, const Direction& next);
  // For a fit that has a proof.
  void accept(const Iterate& here, const Direction& next) { converge(here, next); }
  // After a line search that has found nothing.
  void give_up(const Iterate& here, const Direction& tried);

  void restart() { close_ = idle_ = 0; }         // after a return to an earlier point
  void forget_start() { largest_x_.setZero(); }  // its size no longer excuses an error

  // Whether rounding can explain that this direction leads to no better point.
  bool near_optimum(const Iterate& here, const Direction& direction) const;
  // Whether the step is so short that the Hessian will hardly change. A costly Hessian may
  // change by a percent, as long as each step still gains two digits of the decrement.
  bool in_last_steps(const Iterate& here, const Direction& direction) const;
  // Whether the last step has cut the decrement to a fifth.
  bool falls_fast() const { return rate_ < 0.2; }
  // Whether several steps have lowered neither the value nor the gradient.
  bool stagnates() const { return idle_ >= 10; }

 private:
  void fail_as_not_finite();
  void observe(const Iterate& here, const Direction& next);
  bool negligible(const Direction& direction) const;
  bool gradient_has_fallen(const Iterate& here) const;
  bool meets_gradient_norm(const Iterate& here, const Direction& next) const;
  bool may_separate() const;
  double size(const Iterate& here) const { return here.size + problem_.penalty(here.x); }
  void converge(const Iterate& here, const Direction& direction, std::string note = {},
                bool escapes = false);
  bool is_clean(const Iterate& here, const Direction& direction) const;

  const Problem& problem_;
  Fit& fit_;
  const bool newton_;
  Column first_x_, largest_x_;
  double first_value_ = 0, largest_norm_ = 0, least_value_ = 0, least_norm_ = 0,
         last_decrement_ = 0;
  double rate_ = 1;  // the ratio of the last two decrements
  // Steps in a row: near the optimum, without progress, and with a linear rate of Newton's method.
  double close_ = 0, idle_ = 0, linear_ = 0;
};

}  // namespace starling::descent
