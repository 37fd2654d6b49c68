#include <limits>

#include "consensus/objectives/builtin.h"
#include "consensus/studies/objectives/cox_derivatives.h"

namespace starling::objectives {

namespace {

// Cox regression (cox_derivatives.h). Risk sets never reach beyond the rows of a node, so each node
// is at least one stratum, and the log partial likelihoods of the nodes add up.
class Cox final : public RowObjective {
 public:
  static constexpr ObjectiveEntry kEntry{
      .name = "cox",
      .summary = "time to an event, partial likelihood stratified by site, L2",
      .data = DataUse::rows,
      .keys = "l2",
      .words = "time entry strata event offset weights errors cluster validate",
      .loss_curvature = 0.25,
      .has_hessian = true,
      .smooth = true,
      .survival = true};

  explicit Cox(const starling_objective_request& request)
      : RowObjective(request, kEntry), sets_(rows_), least_(least_cox_loss(rows_, sets_)) {}

  std::uint64_t dimension() const override { return rows_.columns(); }
  // The entry offers no mini-batches, so a batch has all rows.
  double gradient_over(const Batch&, const double* x, double* gradient) override {
    std::vector<double> unused(gradient ? 0 : dimension());
    double value = 0;
    derivatives({x, nullptr, &value, gradient ? gradient : unused.data(), nullptr});
    return value;
  }
  void derivatives(const starling_derivatives& wanted) override {
    cox_derivatives(rows_, sets_, least_, l2_, wanted);
  }
  Curvature curvature() override { return {std::numeric_limits<double>::infinity(), 0}; }

 private:
  const RiskSets sets_;
  const double least_;
};

}  // namespace

ObjectiveEntry cox_entry() { return entry_of<Cox>(); }

}  // namespace starling::objectives
