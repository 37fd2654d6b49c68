#include <limits>
#include <string>

#include "consensus/objectives/builtin.h"
#include "consensus/objectives/linear_derivatives.h"

namespace starling::objectives {

namespace {

// Poisson regression with the logarithm as its link, on the m rows of the node.
//
//   mu_s   = exp(a_s.x + offset_s)
//   f_i(x) = 1/m sum_s weight_s (mu_s - y_s - y_s log(mu_s / y_s)) + l2/2 |x|^2
//
// The second derivative mu_s has no bound, so there is no L.
class Poisson final : public RowObjective {
 public:
  static constexpr ObjectiveEntry kEntry{
      .name = "poisson",
      .summary = "counts and rates, Poisson deviance / 2, L2",
      .data = DataUse::rows,
      .keys = "l2",
      .words = "intercept offset exposure weights errors cluster validate",
      .loss_curvature = 1,
      .has_hessian = true,
      .smooth = true,
      .counts = true};

  explicit Poisson(const starling_objective_request& request) : RowObjective(request, kEntry) {
    for (std::uint64_t row = 0; row < rows_.count(); ++row)
      if (rows_.label(row) < 0)
        throw ObjectiveError("poisson: the label of row " + std::to_string(row) +
                             " is negative, but must be a count");
  }

  std::uint64_t dimension() const override { return rows_.columns(); }
  double gradient_over(const Batch& batch, const double* x, double* gradient) override {
    return weighted_gradient(rows_, RowLoss::poisson, batch, l2_, x, gradient);
  }
  void derivatives(const starling_derivatives& wanted) override {
    linear_derivatives(rows_, RowLoss::poisson, l2_, wanted);
  }
  Curvature curvature() override { return {std::numeric_limits<double>::infinity(), 0}; }
};

}  // namespace

ObjectiveEntry poisson_entry() { return entry_of<Poisson>(); }

}  // namespace starling::objectives
