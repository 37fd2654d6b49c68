#pragma once

#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "consensus/objectives/privacy.h"
#include "consensus/objectives/row_loss.h"
#include "consensus/objectives/starling_objective.h"
#include "consensus/objectives/test_rows.h"
#include "consensus/studies/objectives/cell_limits.h"
#include "modules.h"

namespace starling::objectives {

// An objective refused its configuration or data, or failed during a run.
class ObjectiveError : public std::runtime_error {
  using std::runtime_error::runtime_error;
};

class ColumnParts;

// The objective f_i of one node, behind the C interface of starling_objective.h.
//
// Requires  `vtable` and the data in the request outlive this object. `Real` is the precision in
//           the request.
// Errors    ObjectiveError with the text of the instance; also if the table has another version or
//           lacks a required function.
// Threads   One at a time.
class Objective {
 public:
  // L and mu can cost more than a whole fit. Without `needs_constants` they stay unknown.
  Objective(const starling_objective_vtable& vtable, const starling_objective_request& request,
            bool needs_constants = true);

  std::uint64_t dimension() const { return dimension_; }
  std::uint64_t rows() const { return data_.rows; }
  const starling_data& data() const { return data_; }
  CellLimits cell_limits() const { return cell_limits_; }
  void set_cell_limits(CellLimits limits) { cell_limits_ = limits; }
  // Whether centering has rounded away what tells most rows of a column apart.
  bool has_lost_digits() const { return has_lost_digits_; }
  void set_lost_digits(bool has_lost) { has_lost_digits_ = has_lost; }
  starling_precision precision() const { return precision_; }
  double smoothness() const { return smoothness_; }              // L_i
  double strong_convexity() const { return strong_convexity_; }  // mu_i
  void set_constants(double l, double mu) { smoothness_ = l, strong_convexity_ = mu; }
  double start_value() const { return start_value_; }  // 0 before measure_start()
  // Takes the larger |f_i| of the start point and of 0.
  void measure_start();
  bool has_optimum() const { return has_optimum_; }
  bool has_accuracy() const { return vtable_.accuracy != nullptr; }
  bool has_stochastic_gradient() const { return vtable_.stochastic_gradient != nullptr; }
  bool has_local_steps() const { return has_local_steps_; }
  bool has_hessian() const { return vtable_.hessian || vtable_.derivatives; }

  // Returns f_i(x). Writes the gradient unless `gradient` is null.
  template <class Real>
  double gradient(const Real* x, Real* gradient);
  // The same over `batch` rows, which the stream (seed, node, step) selects.
  template <class Real>
  double stochastic_gradient(const Real* x, std::uint64_t seed, std::uint64_t step,
                             std::uint64_t batch, Real* gradient);
  // columns   of a linear model, ascending, and with the last one. If there are any, x and the
  //           gradient have only their coefficients, all others are 0, and there is no Hessian.
  // Requires  the values of x fit into Real.
  template <class Real>
  void derivatives(const starling_derivatives& wanted, std::span<const std::uint32_t> columns = {});
  // Lets that function copy such columns, for faster passes.
  void allow_copies();
  bool may_copy() const { return may_copy_; }
  // Makes the instance anew with this value of the key. L and mu stay as they were.
  void set_l2(double l2);
  const std::string& config() const { return config_; }
  const TestRows& test_rows() const { return test_rows_; }
  void set_test_rows(TestRows rows) { test_rows_ = std::move(rows); }
  // Makes all local steps in place. Returns f_i at the last gradient.
  template <class Real>
  double local_steps(const starling_local_steps& steps, Real* x);
  // Whether the vectors of the optimizer may stay with the objective, until a call fetches them.
  bool keeps_states() const { return has_local_steps_ && vtable_.optimizer_states; }
  void fetch_states(void* const states[3]) {
    check(vtable_.optimizer_states(instance_.get(), states));
  }
  // From now on, algorithms receive only these gradients (evaluate() in operation.h). L and mu
  // depend on the rows, so they become unknown.
  void make_private(PrivateGradients gradients);
  const std::optional<PrivateGradients>& private_gradients() const { return private_; }
  // The start point, equal on all nodes: start_at(), else that of the objective.
  template <class Real>
  void initial(Real* x);
  void start_at(std::vector<double> x) { start_ = std::move(x); }
  std::vector<double> optimum();
  // L and mu of the global f, if they are known. Real data have none: no node sees all rows.
  std::optional<std::pair<double, double>> global_constants();
  // The number of rows that x predicts correctly.
  template <class Real>
  std::uint64_t correct(const Real* x, const starling_data& data);

 private:
  void check(int code);
  starling_objective_request request() const;
  template <class Real>
  void require_precision() const;

  starling_objective_vtable vtable_{};  // a copy; entries that an older table lacks are null
  std::unique_ptr<starling_objective, void (*)(starling_objective*)> instance_;
  std::uint64_t dimension_ = 0;
  starling_data data_{};
  std::uint32_t node_, nodes_;
  std::string config_, local_;
  TestRows test_rows_;
  CellLimits cell_limits_;
  starling_precision precision_;
  double smoothness_ = 0, strong_convexity_ = 0, start_value_ = 0;
  bool has_optimum_ = false, has_local_steps_ = false, has_lost_digits_ = false, may_copy_ = false;
  std::vector<double> start_;  // empty: that of the objective
  std::optional<PrivateGradients> private_;
  std::shared_ptr<ColumnParts> parts_;  // null until it is needed
};

// Which data [shared.objective] must name.
enum class DataUse {
  none,          // no data
  vectors,       // optional, one row for each node
  rows,          // required; the rows are divided among the nodes
  rows_if_given  // optional; the rows are divided among the nodes
};

// What users and tests know about an objective without creating it.
struct ObjectiveEntry {
  std::string_view name;
  std::string_view summary;
  const starling_objective_vtable* vtable = nullptr;  // null for "plugin": its library has one
  DataUse data = DataUse::none;
  bool classifies = false;      // labels are classes 0 .. classes-1, not real numbers
  std::string_view keys = {};   // its own keys of [shared.objective] with numbers, space-separated
  std::string_view words = {};  // its own keys with text, true or false
  // Linear models: an upper bound of the second derivative of the loss; 0: not a linear model.
  double loss_curvature = 0;
  RowLoss loss = {};  // of a linear model other than Cox's, with its usual shape
  bool has_hessian = false;
  bool smooth = false;  // a fixed function with a continuous gradient, as a line search needs it
  bool counts = false;  // or amounts, with the logarithm as link; loss_curvature is then no bound
  // Rows have a time, and labels say whether it ends with an event. The loss compares rows, so it
  // is no mean over them, and an intercept has no effect.
  bool survival = false;

  bool has_scores() const { return classifies || (loss_curvature > 0 && !survival); }
  bool has_two_classes() const {
    return loss == RowLoss::logistic || loss == RowLoss::squared_hinge;
  }
};

// ObjectiveEntry::loss with the shape that these keys give it.
//
// Errors    as ObjectiveKeys.
RowLoss loss_of(const ObjectiveEntry& entry, const char* config);
// The end of a sentence about a number that this loss cannot take as a label; or null.
const char* why_no_label(RowLoss loss, double label);

// The keys of an objective with another value of l2.
std::string with_l2(const std::string& config, double l2);

// The built-in objectives (registry.cc).
std::span<const ObjectiveEntry> all_objectives();
// A built-in objective or "plugin"; null if the name is unknown.
const ObjectiveEntry* find_objective(std::string_view name);

// The keys of [shared.objective] that every objective accepts.
inline constexpr std::string_view kCommonObjectiveKeys =
    "kind data labels label columns classes features ignore header missing scale weighting "
    "partition l1 lower upper start names missing_codes categorical reference site_effects "
    "accept folds";

}  // namespace starling::objectives
