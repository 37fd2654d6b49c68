#pragma once

#include <memory>
#include <span>
#include <vector>

#include "consensus/descent/columns.h"
#include "consensus/objectives/row_loss.h"
#include "consensus/objectives/starling_objective.h"
#include "consensus/program/fit.h"
#include "consensus/program/run_parameters.h"

namespace starling::descent {

// The smooth part f of the global objective at x.
struct Iterate {
  Column x, gradient;
  double value = 0;       // infinite where f or a derivative is not finite
  double size = 0;        // sum_i pi_i |f_i|, on which the rounding error of the value depends
  Column hessian;         // packed; with a basis B, of B^T H B
  Column basis_gradient;  // B^T gradient
  Column sent;            // this node's part of a gradient that short sums may continue; or empty

  void keep_in(Fit& fit);
};

// Where a method wants to go from an iterate.
struct Direction {
  struct Range {
    Index k;
    double low, high;
  };
  Column step;
  // If there are any, all other coordinates rest at 0. Trial points are projected into the ranges.
  std::vector<Range> ranges;
  double decrement = 0;    // -gradient . step: about twice the distance of the value to its minimum
  double rounding = 0;     // the decrement that rounding x can cause
  bool scaled = true;      // false: no curvature is known yet, so the length is a guess
  Index undetermined = 0;  // directions that were left out, because f does not curve along them
  bool is_damped = false;  // the quadratic model had no minimum
  bool is_sound = false;   // it comes from a Hessian with digits in every direction
};

struct Problem;

// A guess of the Hessian from the columns of a linear model, as if they did not correlate.
struct ColumnScales {
  Column diagonal;  // of the centered columns, for each parameter
  Column means;     // of the columns before the intercept; empty: 0

  // What the rows of one node contribute; empty if the guess is the identity.
  static Column figures_of(const Problem& problem, const starling_data& data);
  static ColumnScales of(const Problem& problem,
                         const Column& figures);  // their mean over the nodes

  void solve(double factor, Column& v) const;    // v <- factor guess^-1 v
  double inverse_square(const Column& v) const;  // v . guess^-1 v
};

// What all nodes know about the problem without asking each other:
//
//   minimize  f(x) + sum_k l1_k |x_k|   with  lower_k <= x_k <= upper_k
//
// A linear model with an intercept scales its columns inside. The terms here undo that, so that
// they apply to the user's coefficients. The intercept has none.
struct Problem : FitSettings {
  // A shorter vector takes less time on a thin line than its frame does on the way.
  static constexpr Index kLeastShortValues = 2048;

  // size  of the model
  // used  the columns that have variables (used_columns.h); empty: all
  Problem(const RunParameters& parameters, const starling_data& data, Index size, Precision type,
          const Column& used = {});

  Index dimension, full_dimension, outputs = 1;
  Precision precision;
  bool intercept;                   // of a linear model: its last column
  bool row_terms;                   // its rows have offsets or weights
  bool costly_hessian;              // it takes longer than a further sum between sites
  bool is_small;                    // the steps of L-BFGS cost less than it is worth to save some
  bool has_short_messages;          // of 16 bits per value, while L-BFGS is on its way
  Column l1, lower, upper;          // empty for a smooth problem
  Column l2_factors;                // of each variable; only if l2 was chosen after the scaling
  const double* column_l2_factors;  // as the data have them; null: 1

  Index columns() const { return dimension / outputs; }
  bool is_narrowed() const { return dimension < full_dimension; }
  // The columns of the data that have variables; empty: all.
  std::span<const std::uint32_t> some_columns() const {
    return columns_ ? std::span(*columns_) : std::span<const std::uint32_t>();
  }
  // The column of the data that variable k belongs to, and where it stands in the model.
  Index column_of(Index k) const {
    const Index j = outputs == 1 ? k : k / outputs;
    return columns_ ? (*columns_)[static_cast<std::size_t>(j)] : j;
  }
  Index place_of(Index k) const {
    return outputs == 1 ? column_of(k) : column_of(k) * outputs + k % outputs;
  }
  // From the model to the variables, and back.
  Column narrowed(const auto& model) const {
    if (!is_narrowed()) return model.template cast<double>();
    return Column::NullaryExpr(dimension, [&](Index k) { return double{model[place_of(k)]}; });
  }
  template <class Model>
  void widen(const auto& x, Model& model) const {
    if (is_narrowed()) model.setZero();
    for (Index k = 0; k < dimension; ++k)
      model[place_of(k)] = static_cast<typename Model::Scalar>(x[k]);
  }
  bool penalized() const { return l2 > 0 || !smooth(); }
  bool smooth() const { return l1.size() == 0; }
  // The first number for float64, the second for float32.
  double by_precision(double wide, double narrow) const {
    return precision == Precision::float64 ? wide : narrow;
  }
  double epsilon() const { return by_precision(0x1p-52, 0x1p-23); }

  // The nearest x within the bounds that the model can hold.
  Column feasible(Column x) const;
  double penalty(const Column& x) const;
  double penalty_change(const Column& from, const Column& to) const;
  // The shortest subgradient of the whole objective. It is 0 at the optimum.
  Column subgradient(const Column& x, const Column& gradient) const;
  // Its entry k, for a problem that is not smooth.
  double slope_of(Index k, double x, double gradient) const {
    const double right = gradient + (x < 0 ? -l1[k] : l1[k]);
    const double left = gradient + (x > 0 ? l1[k] : -l1[k]);
    return left > 0 && x > lower[k] ? left : right < 0 && x < upper[k] ? right : 0;
  }
  // Whether l1 holds coordinate k at 0. In a wide model, that is true for most of them.
  bool rests(Index k, double x, double gradient) const {
    return std::abs(gradient) < l1[k] && x == 0;
  }
  // The penalty, and the length of that subgradient, where this direction begins. Its ranges spare
  // a pass over all coordinates.
  double penalty(const Iterate& here, const Direction& direction) const;
  double subgradient_length(const Iterate& here, const Direction& direction) const;
  // The interval around x_k in which the objective is smooth, on the side away from `slope` at 0.
  std::pair<double, double> smooth_range(Index k, double x, double slope) const;
  // Direction::rounding for a Hessian with this diagonal.
  double rounding(const Column& x, const Column& diagonal) const;

 private:
  std::shared_ptr<const std::vector<std::uint32_t>> columns_;  // null: all
};

}  // namespace starling::descent
