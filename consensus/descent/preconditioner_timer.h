#pragma once

#include <optional>
#include <vector>

#include "consensus/descent/costs.h"
#include "consensus/descent/problem.h"

namespace starling::descent {

// Decides when a new Preconditioner pays, by the steps that the fit has left at its present rate.
class PreconditionerTimer {
 public:
  PreconditionerTimer(const Problem& problem, const RunParameters& parameters, Fit& fit);
  PreconditionerTimer(const PreconditionerTimer&) = delete;
  PreconditionerTimer& operator=(const PreconditionerTimer&) = delete;

  // After each step. If there is one, the next steps count as those of that preconditioner.
  std::optional<PreconditionerPlan> due_plan(const Iterate& here, const Direction& next);

 private:
  double steps_left(const Iterate& here) const;

  const Problem& problem_;
  const double pass_seconds_;
  std::vector<PreconditionerPlan> plans_;  // of the first one and of later ones; empty: none
  double renewals_ = 0;
  Column bits_;  // log2 of the decrements since the last preconditioner, as whole numbers
};

}  // namespace starling::descent
