#include "consensus/objectives/objective.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstring>
#include <nlohmann/json.hpp>

#include "consensus/objectives/column_parts.h"

namespace starling::objectives {
namespace {

// Size of the required part of the table.
constexpr std::size_t kRequiredBytes = offsetof(starling_objective_vtable, optimum);

starling_objective_vtable checked_copy(const starling_objective_vtable& table) {
  if (table.abi != STARLING_OBJECTIVE_ABI)
    throw ObjectiveError("the objective is made for version " + std::to_string(table.abi) +
                         " of starling_objective.h; this program needs version " +
                         std::to_string(STARLING_OBJECTIVE_ABI));
  if (table.struct_size < kRequiredBytes)
    throw ObjectiveError("the function table of the objective has " +
                         std::to_string(table.struct_size) + " bytes; it needs at least " +
                         std::to_string(kRequiredBytes));
  starling_objective_vtable copy{};
  std::memcpy(&copy, &table, std::min<std::size_t>(table.struct_size, sizeof copy));
  if (!copy.create || !copy.destroy || !copy.dimension || !copy.gradient || !copy.constants ||
      !copy.error)
    throw ObjectiveError("the function table of the objective lacks a required function");
  return copy;
}

starling_objective* create(const starling_objective_vtable& table,
                           const starling_objective_request& request) {
  char error[1024] = "the objective gave no reason for its refusal";
  starling_objective* instance = table.create(&request, error, sizeof error);
  if (!instance) throw ObjectiveError(error);
  return instance;
}

}  // namespace

Objective::Objective(const starling_objective_vtable& vtable,
                     const starling_objective_request& request, bool needs_constants)
    : vtable_(checked_copy(vtable)),
      instance_(create(vtable_, request), vtable_.destroy),
      dimension_(vtable_.dimension(instance_.get())),
      data_(request.data ? *request.data : starling_data{}),
      node_(request.node),
      nodes_(request.nodes),
      config_(request.config ? request.config : "{}"),
      local_(request.local ? request.local : "{}"),
      precision_(request.precision) {
  if (dimension_ == 0) throw ObjectiveError("the objective has dimension 0");
  if (needs_constants)
    check(vtable_.constants(instance_.get(), &smoothness_, &strong_convexity_));
  else
    smoothness_ = INFINITY;
  if (!(smoothness_ >= strong_convexity_) || !(strong_convexity_ >= 0) || std::isnan(smoothness_) ||
      !std::isfinite(strong_convexity_))
    throw ObjectiveError("the objective has constants L = " + std::to_string(smoothness_) +
                         ", mu = " + std::to_string(strong_convexity_) +
                         "; L >= mu >= 0 must hold");
  has_optimum_ = vtable_.optimum && vtable_.optimum(instance_.get(), nullptr) == 0;
  has_local_steps_ =
      vtable_.local_steps && vtable_.local_steps(instance_.get(), nullptr, nullptr, nullptr) == 0;
}

template <class Real>
void Objective::require_precision() const {
  if (sizeof(Real) != static_cast<std::size_t>(precision_))
    throw ObjectiveError("the objective computes with " + std::to_string(8 * precision_) +
                         " bits, but the caller uses " + std::to_string(8 * sizeof(Real)));
}

template <class Real>
double Objective::gradient(const Real* x, Real* gradient) {
  require_precision<Real>();
  double value = 0;
  check(vtable_.gradient(instance_.get(), x, gradient, &value));
  return value;
}

template <class Real>
double Objective::stochastic_gradient(const Real* x, std::uint64_t seed, std::uint64_t step,
                                      std::uint64_t batch, Real* gradient) {
  require_precision<Real>();
  if (!has_stochastic_gradient())
    throw ObjectiveError("the objective does not support mini-batches");
  double value = 0;
  check(vtable_.stochastic_gradient(instance_.get(), x, seed, step, batch, gradient, &value));
  return value;
}

template <class Real>
void Objective::derivatives(const starling_derivatives& wanted,
                            std::span<const std::uint32_t> columns) {
  if (!columns.empty()) {
    if (!parts_) parts_ = std::make_shared<ColumnParts>();
    return parts_->derivatives<Real>(*this, wanted, columns);
  }
  if (wanted.hessian) std::fill_n(wanted.hessian, dimension_ * dimension_, 0.0);
  if (vtable_.derivatives) return check(vtable_.derivatives(instance_.get(), &wanted));
  if (wanted.basis || (wanted.hessian && !vtable_.hessian))
    throw ObjectiveError("the objective has no Hessian; use shared.algorithm.kind = \"lbfgs\"");
  const std::vector<Real> x(wanted.x, wanted.x + dimension_);
  std::vector<Real> slope(dimension_);
  *wanted.value = gradient(x.data(), slope.data());
  std::copy(slope.begin(), slope.end(), wanted.gradient);
  if (wanted.hessian) check(vtable_.hessian(instance_.get(), x.data(), wanted.hessian));
}

starling_objective_request Objective::request() const {
  return {STARLING_OBJECTIVE_ABI, node_,  nodes_,        precision_,
          config_.c_str(),        &data_, local_.c_str()};
}

void Objective::allow_copies() {
  may_copy_ = true;
  parts_ = std::make_shared<ColumnParts>(vtable_, request());
}

void Objective::set_l2(double l2) {
  std::string config = with_l2(config_, l2);
  if (config == config_) return;
  config_ = std::move(config);
  instance_.reset();  // a GPU may have no room for two
  instance_.reset(create(vtable_, request()));
  if (may_copy_) allow_copies();
}

std::string with_l2(const std::string& config, double l2) {
  nlohmann::json keys = nlohmann::json::parse(config);
  keys["l2"] = l2;
  return keys.dump();
}

template <class Real>
double Objective::local_steps(const starling_local_steps& steps, Real* x) {
  require_precision<Real>();
  if (!has_local_steps()) throw ObjectiveError("the objective does not make local steps itself");
  double value = 0;
  check(vtable_.local_steps(instance_.get(), &steps, x, &value));
  return value;
}

template <class Real>
void Objective::initial(Real* x) {
  require_precision<Real>();
  if (!start_.empty()) {
    std::transform(start_.begin(), start_.end(), x, [](double v) { return static_cast<Real>(v); });
    return;
  }
  std::fill_n(x, dimension_, Real(0));
  if (vtable_.initial) check(vtable_.initial(instance_.get(), x));
}

void Objective::measure_start() {
  const auto measure = [this]<class Real>(std::vector<Real> x) {
    double value = std::abs(gradient<Real>(x.data(), nullptr));
    initial(x.data());
    if (std::ranges::any_of(x, [](Real entry) { return entry != 0; }))
      value = std::max(value, std::abs(gradient<Real>(x.data(), nullptr)));
    return std::isfinite(value) ? value : 0;
  };
  start_value_ = precision_ == STARLING_FLOAT32 ? measure(std::vector<float>(dimension_))
                                                : measure(std::vector<double>(dimension_));
}

void Objective::make_private(PrivateGradients gradients) {
  private_ = std::move(gradients);
  smoothness_ = INFINITY;
  strong_convexity_ = 0;
  has_local_steps_ = false;
}

std::vector<double> Objective::optimum() {
  if (!has_optimum_) throw ObjectiveError("the optimum is unknown");
  std::vector<double> x(dimension_);
  check(vtable_.optimum(instance_.get(), x.data()));
  return x;
}

std::optional<std::pair<double, double>> Objective::global_constants() {
  double smoothness = 0, strong_convexity = 0;
  if (!vtable_.global_constants ||
      vtable_.global_constants(instance_.get(), &smoothness, &strong_convexity) != 0)
    return std::nullopt;
  return std::pair(smoothness, strong_convexity);
}

template <class Real>
std::uint64_t Objective::correct(const Real* x, const starling_data& data) {
  require_precision<Real>();
  if (!has_accuracy()) throw ObjectiveError("the objective does not make predictions");
  std::uint64_t correct = 0;
  check(vtable_.accuracy(instance_.get(), x, &data, &correct));
  return correct;
}

void Objective::check(int code) {
  if (code == 0) return;
  const char* text = vtable_.error(instance_.get());
  throw ObjectiveError(text && *text ? text
                                     : "the objective failed with code " + std::to_string(code));
}

template double Objective::gradient<float>(const float*, float*);
template double Objective::gradient<double>(const double*, double*);
template double Objective::stochastic_gradient<float>(const float*, std::uint64_t, std::uint64_t,
                                                      std::uint64_t, float*);
template double Objective::stochastic_gradient<double>(const double*, std::uint64_t, std::uint64_t,
                                                       std::uint64_t, double*);
template double Objective::local_steps<float>(const starling_local_steps&, float*);
template double Objective::local_steps<double>(const starling_local_steps&, double*);
template void Objective::derivatives<float>(const starling_derivatives&,
                                            std::span<const std::uint32_t>);
template void Objective::derivatives<double>(const starling_derivatives&,
                                             std::span<const std::uint32_t>);
template void Objective::initial<float>(float*);
template void Objective::initial<double>(double*);
template std::uint64_t Objective::correct<float>(const float*, const starling_data&);
template std::uint64_t Objective::correct<double>(const double*, const starling_data&);

}  // namespace starling::objectives
