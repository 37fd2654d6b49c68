#include "consensus/descent/global_objective.h"

#include <limits>
#include <numbers>

namespace starling::descent {

namespace {

double unit_of(double diagonal) {
  return std::ldexp(1.0, -std::max(std::ilogb(diagonal), -900) / 2);
}

template <class Real>
double share_without(const Context<Real>& self, std::optional<NodeId> without) {
  const double share = self.share(self.rank());
  return !without ? share : without == self.rank() ? 0 : share / (1 - self.share(*without));
}

void require_same_model(bool is_same, std::uint64_t step) {
  if (!is_same)
    throw WrongSum("the nodes have computed different models in step " + std::to_string(step) +
                   "; use the same version of Starling on all hosts");
}

}  // namespace

template <class Real>
GlobalObjective<Real>::GlobalObjective(Context<Real>& self, Fit& fit, Problem problem,
                                       std::optional<NodeId> without)
    : self_(self), problem_(std::move(problem)), share_(share_without(self, without)) {
  change_.per_word = short_values_per_word(self.parameters().matrix.graph.nodes());
  keep_in(fit, "");
}

template <class Real>
void GlobalObjective<Real>::keep_in(Fit& fit, const std::string& prefix) {
  fit.keep(prefix + "exponent.value", value_.exponent);
  fit.keep(prefix + "exponent.gradient", gradient_.exponent);
  fit.keep(prefix + "exponent.hessian", hessian_.exponent);
  fit.keep(prefix + "exponent.basis_gradient", basis_gradient_.exponent);
  if (problem_.has_short_messages) {
    fit.keep(prefix + "exponent.change", change_.exponent);
    fit.keep(prefix + "last_move", last_move_);
  }
  fit.keep(prefix + "units", units_);
  fit.keep(prefix + "first_size", first_size_);
}

template <class Real>
Task<Column> GlobalObjective<Real>::mean(const Column& model) {
  Summand sum;
  sum.values = share_ * model;
  const std::vector<Summand*> parts(1, &sum);
  outcome_ = co_await exact_sum(self_, parts);
  Column& x = sum.values;
  if (!outcome_.finite) x.setConstant(NAN);
  const double lost = 0x1p-40 * largest_entry(x);  // by the sum
  for (Index k = 0; k < problem_.l1.size(); ++k)
    for (const double bound : {problem_.lower[k], problem_.upper[k]})
      if (std::abs(x[k] - bound) <= std::min(lost, 0x1p-20 * std::abs(bound))) x[k] = bound;
  co_return std::move(x);
}

template <class Real>
Task<Iterate> GlobalObjective<Real>::start(Column model, Order order, bool shortens) {
  Iterate point;
  point.x = problem_.feasible(std::move(model));
  const bool same = co_await evaluate(point, order, shortens);
  if (!same) {
    const Column common = co_await mean(point.x);
    if (outcome_.finite) {
      point.x = problem_.feasible(common);
      const bool is_common = co_await evaluate(point, order, shortens);
      require_same_model(is_common, self_.step());
    }
  }
  co_await drop_broken_nodes(self_, outcome_);
  first_size_ = point.size;
  co_return std::move(point);
}

template <class Real>
Task<Iterate> GlobalObjective<Real>::at(const Column& x, Order order) {
  Iterate point;
  point.x = x;
  co_await complete(point, order);
  co_return std::move(point);
}

template <class Real>
Task<bool> GlobalObjective<Real>::complete(Iterate& point, Order order, const Iterate* earlier) {
  auto evaluating = earlier && earlier->sent.size() > 0 && order == Order::gradient
                        ? evaluate_change(point, *earlier)
                        : evaluate(point, order);
  const bool same = co_await evaluating;
  require_same_model(same, self_.step());
  co_return true;
}

template <class Real>
Task<Iterate> GlobalObjective<Real>::at_accepted(const Column& x, Order order) {
  Iterate point = co_await at(x, order);
  co_await drop_broken_nodes(self_, outcome_);
  co_return std::move(point);
}

// pi_i f_i with its derivatives.
template <class Real>
Task<bool> GlobalObjective<Real>::evaluate_locally(const Column& x, Iterate& own, Order order) {
  auto& d = problem_.dimension;
  Column square(order == Order::hessian ? d * d : 0);
  own.gradient.resize(d);
  if (!problem_.linear || share_ == 0) own.gradient.setZero();  // a linear model writes all of it
  starling_derivatives wanted = {x.data(), nullptr, &own.value, own.gradient.data(), nullptr};
  if (has_basis()) {
    if (share_ > 0) co_await self_.derivatives(wanted, problem_.some_columns());
    own.basis_gradient.setZero(d);
    wanted.basis = basis_->data();
    wanted.gradient = own.basis_gradient.data();
  }
  if (order == Order::hessian) wanted.hessian = square.data();
  if (share_ > 0)
    co_await self_.derivatives(wanted, problem_.some_columns());
  else
    square.setZero();
  const double share = share_;
  own.value *= share;
  own.gradient *= share;
  own.basis_gradient *= share;
  own.hessian = packed_from(square, order == Order::hessian ? d : 0);
  own.hessian *= share;
  co_return true;
}

// Returns whether all nodes have evaluated the same x.
template <class Real>
Task<bool> GlobalObjective<Real>::evaluate(Iterate& point, Order order, bool shortens) {
  auto& x = point.x;
  constexpr int kMostSums = 8;             // each one reaches 2^56 further down the diagonal
  constexpr int kSmallerThanGradient = 4;  // the first change, in bits; a guess
  Iterate own;
  own.gradient.swap(point.gradient);
  co_await evaluate_locally(x, own, order);
  point.sent = shortens ? own.gradient : Column();
  std::vector<Summand*> parts;
  parts.push_back(&value_);
  parts.push_back(&gradient_);
  if (order == Order::hessian) parts.push_back(&hessian_);
  if (has_basis()) parts.push_back(&basis_gradient_);
  const bool plain_hessian = order == Order::hessian && !has_basis();
  for (int sums = 1;; ++sums) {
    value_.values = Eigen::Vector2d(own.value, std::abs(own.value));
    if (plain_hessian)  // its sum may be repeated
      gradient_.values = own.gradient;
    else
      gradient_.values = std::move(own.gradient);
    hessian_.values = own.hessian;
    basis_gradient_.values = own.basis_gradient;
    if (units_.size() > 0) gradient_.values.array() *= units_.array();
    if (plain_hessian) scale_packed(hessian_.values, units_);
    outcome_ = co_await exact_sum(self_, parts, digest_of_values(x));
    if (!take_value(point)) co_return outcome_.same_digest;
    if (shortens) change_.exponent = gradient_.exponent - kSmallerThanGradient;
    point.gradient.swap(gradient_.values);
    point.hessian.swap(hessian_.values);
    point.basis_gradient.swap(basis_gradient_.values);
    if (units_.size() > 0) point.gradient.array() /= units_.array();
    if (plain_hessian) scale_packed(point.hessian, units_.cwiseInverse());
    if (!plain_hessian || update_units(point.hessian) || sums == kMostSums) co_return true;
  }
}

// The same by a short sum.
template <class Real>
Task<bool> GlobalObjective<Real>::evaluate_change(Iterate& point, const Iterate& earlier) {
  auto& change = change_.values;
  constexpr double kLargestExponent = 960;
  Iterate own;
  own.gradient.swap(change);
  co_await evaluate_locally(point.x, own, Order::gradient);
  value_.values = Eigen::Vector2d(own.value, std::abs(own.value));
  change.swap(own.gradient);
  change -= earlier.sent;
  if (units_.size() > 0) change.array() *= units_.array();
  // The change grows with the move. A good guess of its size spares a second sum.
  const double move = length_of(point.x - earlier.x);
  if (const double growth = move / std::exchange(last_move_, move); std::isnormal(growth))
    change_.exponent = std::clamp(change_.exponent + std::ilogb(std::numbers::sqrt2 * growth),
                                  -kLargestExponent, kLargestExponent);
  const std::vector<Summand*> parts{&value_, &change_};
  outcome_ = co_await exact_sum(self_, parts, digest_of_values(point.x));
  if (!take_value(point)) co_return outcome_.same_digest;
  if (units_.size() > 0) {
    change.array() /= units_.array();
    change_.sent.array() /= units_.array();
  }
  point.gradient = earlier.gradient + change;
  point.sent = earlier.sent + change_.sent;
  co_return true;
}

// Of the latest sum. Returns false if there is none.
template <class Real>
bool GlobalObjective<Real>::take_value(Iterate& point) const {
  point.value = std::numeric_limits<double>::infinity();
  if (!outcome_.finite || !outcome_.same_digest) return false;
  point.value = value_.values[0];
  point.size = value_.values[1];
  return true;
}

// Returns whether the old units have left enough digits to each row of the Hessian.
template <class Real>
bool GlobalObjective<Real>::update_units(const Column& hessian) {
  constexpr double kWidestRange = 0x1p12;
  if (units_.size() == 0) units_ = Column::Ones(problem_.dimension);
  double least = std::numeric_limits<double>::infinity(), most = 0;
  for (Index j = 0; j < units_.size(); ++j) {
    const double entry = std::abs(hessian[packed_at(j, j)]);
    if (entry == 0) continue;
    least = std::min(least, entry * units_[j] * units_[j]);
    most = std::max(most, entry * units_[j] * units_[j]);
    units_[j] = unit_of(entry);
  }
  hessian_.exponent = Summand().exponent + 2;
  return most <= kWidestRange * least;
}

template <class Real>
Task<ColumnScales> GlobalObjective<Real>::column_scales() {
  auto& problem = problem_;
  Summand sum;
  sum.values = share_ * ColumnScales::figures_of(problem, self_.data());
  if (problem.has_short_messages && problem.intercept) {  // the means are below 1
    sum.per_word = change_.per_word;
    sum.exponent = 3;
  }
  if (sum.values.size() > 0) {
    const std::vector<Summand*> parts(1, &sum);
    const SumOutcome outcome = co_await exact_sum(self_, parts);
    if (!outcome.finite) sum.values.resize(0);
  }
  ColumnScales scales = ColumnScales::of(problem, sum.values);
  if (sum.values.size() > 0 && !problem.intercept) units_ = scales.diagonal.unaryExpr(&unit_of);
  co_return scales;
}

template <class Real>
bool GlobalObjective<Real>::use_units(const Column& units, double range) {
  const Column ratios = units_.size() > 0 ? Column(units.cwiseQuotient(units_)) : units;
  if (ratios.maxCoeff() <= range * ratios.minCoeff()) return false;
  units_ = units.unaryExpr([](double unit) { return std::ldexp(1.0, std::ilogb(unit)); });
  return true;
}

// Cancellation inside f can cost many digits, and near f = 0 all of them.
template <class Real>
double GlobalObjective<Real>::noise(const Iterate& here) const {
  return problem_.by_precision(1e-7, 1e-4) * here.size + 4 * problem_.epsilon() * first_size_;
}

template class GlobalObjective<float>;
template class GlobalObjective<double>;

}  // namespace starling::descent
