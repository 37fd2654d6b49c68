#include "consensus/descent/hessian_guess.h"

#include "consensus/descent/costs.h"
#include "consensus/descent/exact_sum.h"
#include "consensus/objectives/sampled_hessian.h"

namespace starling::descent {

void HessianGuess::keep_in(Fit& fit) {
  fit.keep("guess.units", units_);
  fit.keep("guess.matrix", matrix_);
  if (matrix_.size() > 0 && matrix_.size() == packed_size(units_.size())) find_factor();
}

// The shift covers what the sum has rounded away.
void HessianGuess::find_factor() {
  constexpr double kLeastShift = 1e-6, kGrowth = 10;
  for (double shift = kLeastShift; shift < 1; shift *= kGrowth)
    if (factor_.emplace(matrix_, units_.size(), shift, shift / 2).rank() == units_.size()) return;
  factor_.reset();
}

// A level of a table has enough rows to hide each of them, but might have only one in a sample.
template <class Real>
Task<bool> HessianGuess::renew(Context<Real>& self, const Problem& problem, const Column& x) {
  constexpr double kExponentOfUnits = 3;  // of entries up to 1
  const Index d = problem.columns();
  const double share = self.share(self.rank());
  const DataRows rows(self.data());
  const auto count = static_cast<double>(rows.count());
  const double wanted =
      self.cell_limits().has_cells ? count : sampled_rows(count, static_cast<double>(d), share);
  std::vector<double> square = sampled_hessian(rows, problem.loss(), problem.l2, x.data(), wanted);
  Summand sum{.values = share * packed_from(Eigen::Map<Column>(square.data(), d * d), d),
              .exponent = kExponentOfUnits,
              .per_word = 2};
  square = std::vector<double>();
  const Column own = packed_diagonal(sum.values, d);
  auto adding = sum_wide(self, std::vector<double>(own.begin(), own.end()));
  const std::vector<double> sums = co_await adding;
  const Eigen::Map<const Column> diagonal(sums.data(), d);
  if (!diagonal.allFinite()) co_return false;
  Column units =
      diagonal.unaryExpr([](double entry) { return entry > 0 ? 1 / std::sqrt(entry) : 1; });
  scale_packed(sum.values, units);
  const std::vector<Summand*> parts(1, &sum);
  const SumOutcome outcome = co_await exact_sum(self, parts);
  if (!outcome.finite) co_return false;
  units_ = std::move(units);
  matrix_ = std::move(sum.values);
  for (Index j = 0; j < d; ++j) matrix_[packed_at(j, j)] = 1;  // also of an empty column
  find_factor();
  co_return true;
}

bool HessianGuess::needs_all_bits() const {
  constexpr double kLeastPivot = 1e-3;
  return factor_ && factor_->pivot(units_.size() - 1) < kLeastPivot;
}

Column HessianGuess::in_units(const Column& v) const {
  const Index outputs = v.size() / units_.size();
  return Column::NullaryExpr(v.size(), [&](Index k) { return v[k] * units_[k / outputs]; });
}

void HessianGuess::solve(double factor, Column& v) const {
  const Index outputs = v.size() / units_.size();
  v = factor * in_units(factor_->unwhiten(factor_->whiten(in_units(v), outputs), outputs));
}

double HessianGuess::inverse_square(const Column& v) const {
  const Column white = factor_->whiten(in_units(v), v.size() / units_.size());
  return inner(white, white);
}

GuessTimer::GuessTimer(const Problem& problem, const RunParameters& parameters, Fit& fit)
    : problem_(problem) {
  const ProblemSize& size = parameters.constants.size;
  const auto outputs = static_cast<double>(problem.outputs);
  const double nodes = parameters.matrix.graph.nodes();
  if (!problem.linear || problem.survival || !problem.smooth() || problem.is_narrowed() ||
      !affords_guess(size, outputs, nodes))
    return;
  cost_ = guess_seconds(size, outputs, nodes) / pass_seconds(size);
  fit.keep("guess.count", guesses_);
  fit.keep("guess.bits", bits_);
}

// The decrement of L-BFGS goes up and down, so the least of each half of the steps counts. The
// first steps are always fast, and are left out. std::log may round differently on other hosts.
double GuessTimer::steps_left(const Iterate& here) const {
  constexpr double kLeastBitsGained = 0.5, kMarginOfProof = 100;
  const Index span = bits_.size() / 3;
  const double now = bits_.tail(span).minCoeff();
  const double before = bits_.head(bits_.size() - span).minCoeff();
  const double target = std::ilogb(problem_.tolerance / kMarginOfProof * here.size);
  return (now - target) / std::max(before - now, kLeastBitsGained) * static_cast<double>(span);
}

// A guess is renewed when the curvature of the rows has had time to change. The steps between two
// of them cost more than they do, and ever more.
bool GuessTimer::is_due(const Iterate& here, const Direction& next) {
  constexpr double kLeastSteps = 6, kStepsWithGuess = 15;
  if (std::isinf(cost_) || (guesses_ > 0 && problem_.quadratic()) ||
      !std::isnormal(next.decrement) || !std::isnormal(here.size))
    return false;
  bits_.conservativeResize(bits_.size() + 1);
  bits_[bits_.size() - 1] = std::ilogb(next.decrement);
  const double waited = static_cast<double>(bits_.size());
  if (waited < std::max(kLeastSteps, guesses_ * guesses_ * cost_) ||
      steps_left(here) < (1 + guesses_) * (cost_ + kStepsWithGuess))
    return false;
  ++guesses_;
  bits_.resize(0);
  return true;
}

template Task<bool> HessianGuess::renew(Context<float>&, const Problem&, const Column&);
template Task<bool> HessianGuess::renew(Context<double>&, const Problem&, const Column&);

}  // namespace starling::descent
