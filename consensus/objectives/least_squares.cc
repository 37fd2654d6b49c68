#include <algorithm>

#include "consensus/objectives/builtin.h"
#include "consensus/objectives/linear_derivatives.h"

namespace starling::objectives {
namespace {

// Linear regression on the m rows of the node.
//
//   f_i(x)      = 1/(2m) |A x - b|^2 + l2/2 |x|^2
//   grad f_i(x) = 1/m A^T (A x - b) + l2 x
//   L  = lambda_max(A^T A)/m + l2
//   mu = lambda_min(A^T A)/m + l2          beyond 256 columns only l2
//
// With an intercept, |x|^2 has the penalties of the columns; intercept_curvature() has L and mu.
class LeastSquares final : public RowObjective {
 public:
  static constexpr ObjectiveEntry kEntry{
      .name = "least_squares",
      .summary = "linear regression, mean squared error / 2, L2",
      .data = DataUse::rows,
      .keys = "l2",
      .words = "intercept offset weights errors cluster validate",
      .loss_curvature = 1,
      .has_hessian = true,
      .smooth = true};

  explicit LeastSquares(const starling_objective_request& request) : RowObjective(request, kEntry) {
    allow_row_steps(request, RowLoss::squared);
  }

  std::uint64_t dimension() const override { return rows_.columns(); }

  double gradient_over(const Batch& batch, const double* x, double* gradient) override {
    if (rows_.has_row_terms())
      return weighted_gradient(rows_, RowLoss::squared, batch, l2_, x, gradient);
    const double m = static_cast<double>(batch.size);
    const double sum = rows_.gradient_of(batch, x, gradient,
                                         [&](std::uint64_t row, double value, double& squares) {
                                           const double residual = value - rows_.label(row);
                                           squares += residual * residual;
                                           return residual / m;
                                         });
    const double penalty = rows_.regularize(l2_, 1, x, gradient);
    return sum / (2 * m) + penalty;
  }

  void derivatives(const starling_derivatives& wanted) override {
    linear_derivatives(rows_, RowLoss::squared, l2_, wanted);
  }

  Curvature curvature() override {
    if (!rows_.penalized_equally()) return intercept_curvature(rows_, l2_, {1, 1, 1});
    const NormalSpectrum spectrum = normal_spectrum(rows_);
    const double m = static_cast<double>(rows_.count());
    return {spectrum.largest / m + l2_, spectrum.smallest / m + l2_};
  }
};

}  // namespace

ObjectiveEntry least_squares_entry() { return entry_of<LeastSquares>(); }

}  // namespace starling::objectives
