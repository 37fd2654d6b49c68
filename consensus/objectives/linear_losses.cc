// The linear models with one score, whose loss (row_loss.h) needs no pass of its own:
//
//   f_i(x) = 1/m sum_s weight_s loss(a_s.x + offset_s, y_s) + l2/2 |x|^2
//
// With the logarithm as the link, the second derivative has no bound, so there is no L.

#include <limits>
#include <string>

#include "consensus/objectives/builtin.h"
#include "consensus/objectives/linear_derivatives.h"

namespace starling::objectives {

namespace {

constexpr ObjectiveEntry kPoisson{
    .name = "poisson",
    .summary = "counts and rates, Poisson deviance / 2, L2",
    .data = DataUse::rows,
    .keys = "l2",
    .words = "intercept offset exposure weights errors cluster validate",
    .loss_curvature = 1,
    .loss = RowLoss::poisson,
    .has_hessian = true,
    .smooth = true,
    .counts = true};

constexpr ObjectiveEntry kGamma{.name = "gamma",
                                .summary = "amounts above 0, gamma deviance / 2, L2",
                                .data = DataUse::rows,
                                .keys = "l2",
                                .words = "intercept offset exposure weights",
                                .loss_curvature = 1,
                                .loss = {RowLoss::tweedie, 2},
                                .has_hessian = true,
                                .smooth = true,
                                .counts = true};

constexpr ObjectiveEntry kTweedie{.name = "tweedie",
                                  .summary = "amounts that may be 0, Tweedie deviance / 2, L2",
                                  .data = DataUse::rows,
                                  .keys = "l2 power",
                                  .words = "intercept offset exposure weights",
                                  .loss_curvature = 1,
                                  .loss = {RowLoss::tweedie, 1.5},
                                  .has_hessian = true,
                                  .smooth = true,
                                  .counts = true};

constexpr ObjectiveEntry kHuber{.name = "huber",
                                .summary = "linear regression that resists outliers, L2",
                                .data = DataUse::rows,
                                .keys = "l2 delta",
                                .words = "intercept offset weights",
                                .loss_curvature = 1,
                                .loss = RowLoss::huber,
                                .has_hessian = true,
                                .smooth = true};

constexpr ObjectiveEntry kSquaredHinge{.name = "squared_hinge",
                                       .summary = "two classes, linear support vector machine, L2",
                                       .data = DataUse::rows,
                                       .classifies = true,
                                       .keys = "l2",
                                       .words = "intercept weights class_weights event",
                                       .loss_curvature = 2,
                                       .loss = RowLoss::squared_hinge,
                                       .has_hessian = true,
                                       .smooth = true};

template <const ObjectiveEntry& entry>
class OneScore final : public RowObjective {
 public:
  static constexpr ObjectiveEntry kEntry = entry;

  explicit OneScore(const starling_objective_request& request)
      : RowObjective(request, entry), loss_(loss_of(entry, request.config)) {
    if (entry.classifies) require_classes(rows_, name_);
    if (entry.classifies && rows_.classes() != 2)
      throw ObjectiveError(name_ + ": needs data with 2 classes; this data has " +
                           std::to_string(rows_.classes()));
    for (std::uint64_t row = 0; row < rows_.count(); ++row)
      if (const char* const why = why_no_label(loss_, rows_.label(row)))
        throw ObjectiveError(name_ + ": the label of row " + std::to_string(row) + why);
  }

  std::uint64_t dimension() const override { return rows_.columns(); }
  double gradient_over(const Batch& batch, const double* x, double* gradient) override {
    return weighted_gradient(rows_, loss_, batch, l2_, x, gradient);
  }
  void derivatives(const starling_derivatives& wanted) override {
    linear_derivatives(rows_, loss_, l2_, wanted);
  }

  Curvature curvature() override {
    constexpr double kKept = 0.25, kMost = entry.loss_curvature;
    if (entry.counts) return {std::numeric_limits<double>::infinity(), 0};
    if (!rows_.penalized_equally()) return intercept_curvature(rows_, l2_, {kMost, kMost, kKept});
    return {kMost * normal_spectrum(rows_).largest / static_cast<double>(rows_.count()) + l2_, l2_};
  }

  std::uint64_t correct(const double* x, const starling_data& data) override {
    return on_their_side(rows_to_predict(data), x);
  }

 private:
  const RowLoss loss_;
};

}  // namespace

RowLoss loss_of(const ObjectiveEntry& entry, const char* config) {
  constexpr double kLeastDelta = 1e-100, kMostDelta = 1e100;
  const RowLoss usual = entry.loss;
  if (usual == RowLoss::huber)
    return {usual.kind,
            ObjectiveKeys(entry, config).number("delta", usual.shape, kLeastDelta, kMostDelta)};
  if (usual != RowLoss::tweedie) return usual;
  const double power = ObjectiveKeys(entry, config).number("power", usual.shape, 1, 2);
  return {power == 1 ? RowLoss::poisson : RowLoss::tweedie, power};
}

const char* why_no_label(RowLoss loss, double label) {
  if (loss == RowLoss::poisson && label < 0) return " is negative, but must be a count";
  if (loss != RowLoss::tweedie || label > 0) return nullptr;
  if (loss.shape == 2) return " is not above 0; for amounts with zeros, use \"tweedie\"";
  return label < 0 ? " is negative, but must be an amount" : nullptr;
}

ObjectiveEntry poisson_entry() { return entry_of<OneScore<kPoisson>>(); }
ObjectiveEntry gamma_entry() { return entry_of<OneScore<kGamma>>(); }
ObjectiveEntry tweedie_entry() { return entry_of<OneScore<kTweedie>>(); }
ObjectiveEntry huber_entry() { return entry_of<OneScore<kHuber>>(); }
ObjectiveEntry squared_hinge_entry() { return entry_of<OneScore<kSquaredHinge>>(); }

}  // namespace starling::objectives
