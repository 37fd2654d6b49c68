#pragma once

#include <optional>

#include "consensus/descent/exact_sum.h"
#include "consensus/descent/problem.h"

namespace starling::descent {

enum class Order { gradient, hessian };

inline constexpr const char* kNotFiniteAtStart =
    "the objective or a derivative is not finite at the start; use another start value, or smaller "
    "units";

template <class Real>
Problem problem_of(const Context<Real>& self) {
  return {self.parameters(), self.data(), static_cast<Index>(self.dimension()),
          sizeof(Real) == sizeof(float) ? Precision::float32 : Precision::float64,
          self.fit().used_columns};
}

// f = sum_i pi_i f_i as if one machine had all the data. An evaluation costs one exact sum.
//
// A short sum has only the change of each node's gradient since an earlier point, with 16 bits per
// value. A node remembers what it has sent, so the next change makes up for the rounding. The error
// of such a gradient is about a thousandth of the latest change, and no proof may rest on it.
//
// Errors    WrongSum, also if the nodes evaluate different points.
template <class Real>
class GlobalObjective {
 public:
  // fit      keeps what one evaluation hands to the next
  // without  a node whose rows do not count; it still takes part in the sums
  GlobalObjective(Context<Real>& self, Fit& fit, Problem problem,
                  std::optional<NodeId> without = {});
  GlobalObjective(const GlobalObjective&) = delete;
  GlobalObjective& operator=(const GlobalObjective&) = delete;

  // The constructor has done so without a prefix. A second objective of one Fit needs its own.
  void keep_in(Fit& fit, const std::string& prefix);

  const Problem& problem() const { return problem_; }

  // Of the nodes' models. A coordinate that each node holds at the same bound stays there.
  Task<Column> mean(const Column& model);
  // At the model of the nodes. After a change of members their models may differ; then at the mean.
  // shortens: whether short sums may continue from there.
  Task<Iterate> start(Column model, Order order, bool shortens = false);
  // At a trial point, where f need not be finite.
  Task<Iterate> at(const Column& x, Order order);
  // The same at point.x, in the memory that the point already has. The sum is a short one if
  // there is an earlier point with Iterate::sent.
  Task<bool> complete(Iterate& point, Order order, const Iterate* earlier = nullptr);
  // At a point that the fit has accepted. As in start(), nodes whose f_i alone is not finite end
  // (drop_broken_nodes).
  Task<Iterate> at_accepted(const Column& x, Order order);

  // From now on, Hessians come in this basis (starling_derivatives). It must outlive this object,
  // and counts as long as it is not empty.
  void use_basis(const Column& basis) { basis_ = &basis; }

  // One sum if f is a linear model whose columns have their own units, or are sparse and therefore
  // not centered. Otherwise the identity, without a sum.
  Task<ColumnScales> column_scales();

  // Lets gradients travel in these units of the variables. Returns whether they differ by more than
  // this factor from the old ones, in which an earlier gradient then has too few digits.
  bool use_units(const Column& units, double range);
  // How far the values of two points can differ by rounding alone.
  double noise(const Iterate& here) const;

 private:
  Task<bool> evaluate_locally(const Column& x, Iterate& own, Order order);
  Task<bool> evaluate(Iterate& point, Order order, bool shortens = false);
  Task<bool> evaluate_change(Iterate& point, const Iterate& earlier);
  bool take_value(Iterate& point) const;
  bool update_units(const Column& hessian);
  bool has_basis() const { return basis_ && basis_->size() > 0; }

  Context<Real>& self_;
  const Problem problem_;
  const double share_;  // of this node
  const Column* basis_ = nullptr;
  Summand value_, gradient_, hessian_, basis_gradient_, change_;
  // Powers of two that bring the diagonal of the Hessian near 1. Gradient and Hessian travel in
  // these units, so that small columns keep their digits. Empty: 1.
  Column units_;
  double first_size_ = 0;
  double last_move_ = 0;  // of x, in the latest short sum
  SumOutcome outcome_;    // of the latest evaluation
};

}  // namespace starling::descent
