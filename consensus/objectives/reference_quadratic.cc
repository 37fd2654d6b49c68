#include <algorithm>
#include <cmath>

#include "consensus/objectives/builtin.h"
#include "consensus/objectives/reference_problems.h"
#include "topology/dense.h"

namespace starling::objectives {

std::vector<double> QuadraticFamily::spectrum() const {
  std::vector<double> lam(dimension, 1.0);
  const double mu = 1 / kappa, ratio = 1 / mu;
  for (std::uint64_t j = 0; dimension > 1 && j < dimension; ++j)
    lam[j] = mu * std::pow(ratio, static_cast<double>(j) / static_cast<double>(dimension - 1));
  return lam;
}

void QuadraticFamily::node(std::uint32_t i, std::vector<double>& v, std::vector<double>& c) const {
  v.resize(dimension);
  c.resize(dimension);
  SplitMix64 common(seed), own(seed);
  own.skip(dimension + 2 * dimension * i);
  for (double& entry : v) entry = common.symmetric() + spread * own.symmetric();
  for (double& entry : c) entry = heterogeneity * own.symmetric();
}

double apply_quadratic(const std::vector<double>& spectrum, const std::vector<double>& v,
                       const double* x, double* y) {
  const std::size_t d = v.size();
  const double length = dot_in_order(v.data(), v.data(), d), scale = length > 0 ? 2 / length : 0;
  const double first = scale * dot_in_order(v.data(), x, d);
  for (std::size_t j = 0; j < d; ++j) y[j] = x[j] - first * v[j];  // H x
  double form = 0, lane[8] = {};  // (H x)^T lam (H x) in eight running sums
  for (std::size_t j = 0; j < d; ++j) {
    const double reflected = y[j];
    y[j] *= spectrum[j];
    lane[j % 8] += reflected * y[j];
  }
  for (const double part : lane) form += part;
  add_scaled(y, -scale * dot_in_order(v.data(), y, d), v.data(), d);
  return form;
}

namespace {

constexpr int kMaxIterations = 20000;
constexpr double kResidual = 1e-14;

// Returns the mean of A_i x, or of A_i c_i if `of_centers` is set. It generates all v_i again, so
// that it needs only O(d) memory.
std::vector<double> mean_product(const QuadraticFamily& family, const std::vector<double>& spectrum,
                                 const std::vector<double>& x, bool of_centers = false) {
  std::vector<double> sum(family.dimension, 0.0), v, c, product(family.dimension);
  for (std::uint32_t i = 0; i < family.nodes; ++i) {
    family.node(i, v, c);
    apply_quadratic(spectrum, v, of_centers ? c.data() : x.data(), product.data());
    add_scaled(sum.data(), 1, product.data(), sum.size());
  }
  for (double& entry : sum) entry /= family.nodes;
  return sum;
}

// mean A_i, with A = Lam - 2/|v|^2 (v w^T + w v^T) + 4 v.w/|v|^4 v v^T and w = Lam v.
DenseMatrix mean_matrix(const QuadraticFamily& family, const std::vector<double>& spectrum) {
  const auto d = static_cast<Eigen::Index>(family.dimension);
  DenseMatrix sum = DenseMatrix::Zero(d, d);
  std::vector<double> v, c, w(family.dimension), column(family.dimension);
  for (std::uint32_t i = 0; i < family.nodes; ++i) {
    family.node(i, v, c);
    for (std::size_t j = 0; j < w.size(); ++j) w[j] = spectrum[j] * v[j];
    const double length = dot_in_order(v.data(), v.data(), v.size()),
                 a = length > 0 ? 2 / length : 0;
    const double b = a * a * dot_in_order(v.data(), w.data(), v.size());
    for (std::size_t k = 0; k < w.size(); ++k) {
      double* target = sum.data() + k * family.dimension;
      target[k] += spectrum[k];
      for (std::size_t j = 0; j < w.size(); ++j)
        target[j] += (b * v[k] - a * w[k]) * v[j] - a * v[k] * w[j];
    }
  }
  return sum / family.nodes;
}

std::vector<double> conjugate_gradients(const QuadraticFamily& family,
                                        const std::vector<double>& spectrum,
                                        const std::vector<double>& right) {
  const std::size_t d = right.size();
  std::vector<double> x(d, 0.0), residual = right, direction = right;
  double square = dot_in_order(right.data(), right.data(), d);
  const double enough = square * kResidual * kResidual;
  for (int k = 0; k < kMaxIterations && square > enough; ++k) {
    const auto product = mean_product(family, spectrum, direction);
    const double step = square / dot_in_order(direction.data(), product.data(), d);
    add_scaled(x.data(), step, direction.data(), d);
    add_scaled(residual.data(), -step, product.data(), d);
    const double next = dot_in_order(residual.data(), residual.data(), d);
    for (std::size_t j = 0; j < d; ++j) direction[j] = residual[j] + next / square * direction[j];
    square = next;
  }
  return x;
}

}  // namespace

std::vector<double> QuadraticFamily::optimum() const {
  const auto lam = spectrum();
  auto right = mean_product(*this, lam, {}, true);
  if (dimension > kDenseDimension) return conjugate_gradients(*this, lam, right);
  const auto solve = positive_solver(mean_matrix(*this, lam));
  const Eigen::Map<const Column> b(right.data(), static_cast<Eigen::Index>(right.size()));
  const Column first = solve(b);
  std::vector<double> x(first.data(), first.data() + first.size());
  const auto product = mean_product(*this, lam, x);  // for one step of iterative refinement
  for (std::size_t j = 0; j < x.size(); ++j) right[j] -= product[j];
  const Column correction = solve(b);
  for (std::size_t j = 0; j < x.size(); ++j) x[j] += correction[static_cast<Eigen::Index>(j)];
  return x;
}

QuadraticFamily::Bounds QuadraticFamily::mean_spectrum() const {
  if (dimension == 1) return {1, 1};
  if (dimension > kDenseDimension) return {1, 1 / kappa};
  const Column values = symmetric_eigenvalues(mean_matrix(*this, spectrum()));
  return {std::min(1.0, values[values.size() - 1]), std::max(1 / kappa, values[0])};
}

namespace {

class ReferenceQuadratic final : public BuiltinObjective {
 public:
  static constexpr ObjectiveEntry kEntry{
      .name = "reference_quadratic",
      .summary = "generated quadratics with known spectrum and optimum",
      .keys = "dimension kappa heterogeneity spread seed",
      .has_hessian = true,
      .smooth = true};

  explicit ReferenceQuadratic(const starling_objective_request& request) {
    refuse_data(request, kEntry);
    const ObjectiveKeys keys(kEntry, request.config);
    family_.dimension = keys.integer("dimension", 10, 1, std::uint64_t{1} << 32);
    family_.kappa = keys.number("kappa", 100, 1, 1e12);
    family_.heterogeneity = keys.number("heterogeneity", 1, 0, 1e6);
    family_.spread = keys.number("spread", 0.3, 0, 1e6);
    family_.seed = keys.integer("seed", 1, 0, UINT64_MAX);
    family_.nodes = request.nodes;
    spectrum_ = family_.spectrum();
    family_.node(request.node, v_, center_);
    work_.resize(family_.dimension);
  }

  std::uint64_t dimension() const override { return family_.dimension; }

  double gradient(const double* x, double* gradient) override {
    double* result = gradient ? gradient : work_.data();
    for (std::size_t j = 0; j < work_.size(); ++j) work_[j] = x[j] - center_[j];
    return apply_quadratic(spectrum_, v_, work_.data(), result) / 2;
  }

  void derivatives(const starling_derivatives& wanted) override {
    *wanted.value = gradient(wanted.x, wanted.gradient);
    for (std::size_t j = 0; wanted.hessian && j < work_.size(); ++j) {
      double* const row = wanted.hessian + j * work_.size();
      row[j] = 1;
      apply_quadratic(spectrum_, v_, row, row);
    }
  }

  // Exact values: the computed mu * kappa may differ from 1 by rounding.
  Curvature curvature() override { return {1, family_.dimension > 1 ? 1 / family_.kappa : 1}; }
  bool has_optimum() const override { return true; }
  void optimum(double* x) override {
    const auto found = family_.optimum();
    std::copy(found.begin(), found.end(), x);
  }
  std::optional<Curvature> global_curvature() override {
    const auto [largest, smallest] = family_.mean_spectrum();
    return Curvature{largest, smallest};
  }

 private:
  QuadraticFamily family_;
  std::vector<double> spectrum_, v_, center_, work_;
};

}  // namespace

ObjectiveEntry reference_quadratic_entry() { return entry_of<ReferenceQuadratic>(); }

}  // namespace starling::objectives
