#include "consensus/objectives/logistic.h"

#include <string>

#include "consensus/objectives/builtin.h"
#include "consensus/objectives/linear_derivatives.h"

namespace starling::objectives {
namespace {

// Logistic regression with two classes (equations in logistic.h). The data may end with a column of
// ones: the intercept.
class Logistic final : public RowObjective {
 public:
  static constexpr ObjectiveEntry kEntry{.name = "logistic",
                                         .summary = "two classes, logistic loss, L2",
                                         .data = DataUse::rows,
                                         .classifies = true,
                                         .keys = "l2",
                                         .words =
                                             "intercept offset weights class_weights event trials "
                                             "errors cluster validate",
                                         .loss_curvature = 0.25,
                                         .loss = RowLoss::logistic,
                                         .has_hessian = true,
                                         .smooth = true};

  explicit Logistic(const starling_objective_request& request) : RowObjective(request, kEntry) {
    if (rows_.classes() != 2)
      throw ObjectiveError("logistic: needs data with 2 classes; this data has " +
                           std::to_string(rows_.classes()) + " (softmax takes more than 2)");
    for (std::uint64_t row = 0; row < rows_.count(); ++row)
      if (const double label = rows_.label(row);
          rows_.data().trials ? label < 0 || label > 1 : label != 0 && label != 1)
        throw ObjectiveError("logistic: the label of row " + std::to_string(row) +
                             " is neither 0 nor 1");
    allow_row_steps(request, RowLoss::logistic);
  }

  std::uint64_t dimension() const override { return rows_.columns(); }
  double gradient_over(const Batch& batch, const double* x, double* gradient) override {
    if (rows_.has_row_terms())
      return weighted_gradient(rows_, RowLoss::logistic, batch, l2_, x, gradient);
    return logistic_gradient(rows_, batch, l2_, x, gradient);
  }
  void derivatives(const starling_derivatives& wanted) override {
    linear_derivatives(rows_, RowLoss::logistic, l2_, wanted);
  }

  Curvature curvature() override {
    if (rows_.penalized_equally()) return {logistic_smoothness(rows_, l2_), l2_};
    return intercept_curvature(rows_, l2_, {0.25, 0.25, 0.25});
  }

  std::uint64_t correct(const double* x, const starling_data& data) override {
    return on_their_side(rows_to_predict(data), x);
  }
};

}  // namespace

ObjectiveEntry logistic_entry() { return entry_of<Logistic>(); }

}  // namespace starling::objectives
