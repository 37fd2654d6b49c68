#pragma once

#include <optional>

#include "consensus/descent/lbfgs_fit.h"

namespace starling::descent {

// L-BFGS for the model of a node, on a working set of its columns if that pays.
//
// l1 holds most coefficients of a wide model at 0. So the steps, their passes and their sums have
// only the columns with a coefficient, and those whose gradient is largest in relation to l1. Now
// and then, and before any verdict, one gradient of all columns shows whether another wants to
// move. If so, L-BFGS begins anew on another set.
//
// Invariant  a verdict holds for all columns.
// Source     [FriedmanHastieTibshirani2010]. Departure: the set has a limit, which grows.
template <class Real>
class WorkingSetFit {
 public:
  WorkingSetFit(Context<Real>& self, Vector<Real>& model);

  // Both leave their result in the model.
  Task<bool> begin();  // at the model, or from a snapshot
  Task<bool> step();
  bool has_sets() const { return has_sets_; }

 private:
  Problem problem_of_set() const;
  ColumnScales scales_of_set(const Problem& part) const;
  std::vector<double> urges_at(const Iterate& point) const;
  bool has_all_that_move(const Iterate& point) const;
  Column choose(const Iterate& point, bool keeps_set) const;
  Task<bool> begin_set(const Iterate& point, bool keeps_set);
  Task<bool> check_if_due();

  Context<Real>& self_;
  Vector<Real>& model_;
  Fit& fit_ = self_.fit();
  Fit scratch_;
  GlobalObjective<Real> all_{self_, scratch_, problem_of(self_)};
  const Problem& whole_ = all_.problem();
  const bool has_sets_;
  Column set_;             // the columns of the data, ascending; empty: those of whole_
  Column means_;           // of all columns, as in ColumnScales
  double next_check_ = 0;  // at this gradient norm of the set
  double last_norm_ = 0;   // of all columns
  std::optional<LbfgsFit<Real>> part_;
};

}  // namespace starling::descent
