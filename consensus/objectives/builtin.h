#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "consensus/objectives/hogwild.h"
#include "consensus/objectives/keys.h"
#include "consensus/objectives/objective.h"
#include "consensus/objectives/rows.h"

namespace starling::objectives {

// A built-in objective. builtin.cc wraps it in the C interface.
//
// It computes in double and adds in a fixed order. A float instance converts x to double and rounds
// its gradient once, so both precisions differ by one rounding only. Networks depart from this.
//
// To add an objective, write a file such as least_squares.cc and name it in registry.cc.
class BuiltinObjective {
 public:
  virtual ~BuiltinObjective() = default;
  virtual std::uint64_t dimension() const = 0;
  // Returns f(x). Writes the gradient unless `gradient` is null.
  virtual double gradient(const double* x, double* gradient) = 0;
  virtual double stochastic_gradient(const double*, std::uint64_t /*seed*/, std::uint64_t /*step*/,
                                     std::uint64_t /*batch*/, double* /*gradient*/) {
    throw ObjectiveError("the objective has no rows to draw from");
  }
  // The same for a float instance. Nothing: the objective computes this one in double.
  virtual std::optional<double> batch_gradient_in_float(const float*, std::uint64_t /*seed*/,
                                                        std::uint64_t /*step*/,
                                                        std::uint64_t /*batch*/,
                                                        float* /*gradient*/) {
    return std::nullopt;
  }
  // For entries with has_hessian.
  virtual void derivatives(const starling_derivatives&) {
    throw ObjectiveError("the objective has no Hessian");
  }
  virtual bool makes_local_steps() const { return false; }
  // Makes all local steps in place. Returns f at the end.
  virtual double local_steps(const starling_local_steps&, double* /*x*/) {
    throw ObjectiveError("the objective does not make local steps itself");
  }
  virtual Curvature curvature() = 0;
  virtual void initial(double* x) { std::fill_n(x, dimension(), 0.0); }
  // Of the global objective.
  virtual bool has_optimum() const { return false; }
  virtual void optimum(double* /*x*/) { throw ObjectiveError("the optimum is unknown"); }
  virtual std::optional<Curvature> global_curvature() { return std::nullopt; }
  virtual std::uint64_t correct(const double* /*x*/, const starling_data&) {
    throw ObjectiveError("the objective does not make predictions");
  }
};

// An objective that is a mean over the rows of the node, plus l2/2 |x|^2. For a linear model the
// data can give each column its own penalty, 0 for the intercept.
class RowObjective : public BuiltinObjective {
 public:
  RowObjective(const starling_objective_request& request, const ObjectiveEntry& entry);

  double gradient(const double* x, double* gradient) final;
  double stochastic_gradient(const double* x, std::uint64_t seed, std::uint64_t step,
                             std::uint64_t batch, double* gradient) override {
    if (batch >= rows_.count()) return this->gradient(x, gradient);
    return gradient_over(sampler_.draw(seed, step, batch), x, gradient);
  }
  bool makes_local_steps() const final { return row_steps_ != nullptr; }
  double local_steps(const starling_local_steps& steps, double* x) final {
    return gradient_over(row_steps_->take(steps, sampler_, x), x, nullptr);
  }

 protected:
  // The mean over the rows of the batch only. `gradient` may be null.
  //
  // Requires  rows without a shift. Only runs on exact sums have one, and these use no batches.
  virtual double gradient_over(const Batch& batch, const double* x, double* gradient) = 0;

  // For linear models: makes local steps row by row if local.solver asks for it.
  void allow_row_steps(const starling_objective_request& request, RowLoss loss) {
    row_steps_ = RowSteps::make(request, rows_, loss, l2_);
  }
  // Other rows, to predict. Errors: ObjectiveError unless they have the same columns as rows_.
  DataRows rows_to_predict(const starling_data& data) const;

  const std::string name_;
  const DataRows rows_;
  const ObjectiveKeys keys_;
  const double l2_;
  BatchSampler sampler_;

 private:
  const bool has_derivatives_;
  std::unique_ptr<RowSteps> row_steps_;
};

// Errors    ObjectiveError if the request has data.
void refuse_data(const starling_objective_request& request, const ObjectiveEntry& entry);

// The entry T::kEntry, completed by the C interface of T.
using MakeBuiltin = std::unique_ptr<BuiltinObjective> (*)(const starling_objective_request&);
starling_objective* create_builtin(MakeBuiltin make, const starling_objective_request* request,
                                   char* error, std::size_t error_size);
starling_objective_vtable builtin_table(const ObjectiveEntry& entry);  // without `create`

template <class T>
ObjectiveEntry entry_of() {
  static const starling_objective_vtable vtable = [] {
    starling_objective_vtable table = builtin_table(T::kEntry);
    table.create = [](const starling_objective_request* request, char* error, std::size_t size) {
      const MakeBuiltin make = [](const starling_objective_request& from) {
        return std::unique_ptr<BuiltinObjective>(std::make_unique<T>(from));
      };
      return create_builtin(make, request, error, size);
    };
    return table;
  }();
  ObjectiveEntry entry = T::kEntry;
  entry.vtable = &vtable;
  return entry;
}

}  // namespace starling::objectives
