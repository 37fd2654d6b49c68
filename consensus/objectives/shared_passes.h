#pragma once

#include <list>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "consensus/objectives/column_parts.h"
#include "consensus/objectives/rows.h"

namespace starling::objectives {

// Several linear models of the same rows, each with weights of its own, as the folds of a
// cross-validation are. A pass waits for memory, so one pass serves all models: a block of dense
// rows stays in the cache for all of them, and the coefficients of a sparse entry share a cache
// line.
//
// Least squares is its own quadratic model. Once a model has asked for its Hessian, it needs no
// further pass.
//
// Requires  the rows and all weights outlive this object, and do not change.
class SharedPasses {
 public:
  struct Request {
    const double* weight;  // of each row; they replace those of the rows
    double l2;
    starling_derivatives wanted;             // the gradient may be null
    std::span<const std::uint32_t> columns;  // as in Objective::derivatives()
  };

  // may_copy  as in Objective
  SharedPasses(const starling_data& rows, RowLoss loss, bool may_copy);

  void serve(std::span<const Request> requests);

 private:
  // Without the penalty.
  struct Quadratic {
    std::vector<double> x, gradient, hessian;
    double value = 0;
  };
  struct Copy {
    Copy(const starling_data& all, std::vector<std::uint32_t> some)
        : columns(std::move(some)), rows(all, columns) {}
    std::vector<std::uint32_t> columns;
    SomeColumns rows;
  };

  void serve_alone(const Request& request, double l2, const starling_derivatives& wanted) const;
  void serve_by_quadratic(const Request& request);
  void serve_together(std::span<const Request> requests);
  const Copy* copy_for(std::span<const Request> requests);

  const DataRows rows_;
  const RowLoss loss_;
  const std::size_t outputs_;
  const bool may_copy_;
  std::map<const double*, Quadratic> quadratics_;  // by the weights
  std::list<Copy> copies_;                         // the latest first
  std::vector<double> x_, sums_;                   // of all models
};

}  // namespace starling::objectives
