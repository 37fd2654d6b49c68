#include "consensus/descent/hessian_guess.h"

#include "consensus/descent/costs.h"
#include "consensus/descent/exact_sum.h"
#include "consensus/objectives/sampled_hessian.h"

namespace starling::descent {

HessianGuess::HessianGuess(const Problem& problem, Fit& fit)
    : problem_(problem),
      columns_(problem.columns()),
      blocks_(static_cast<Index>(
          blocks_of_guess(static_cast<double>(columns_), static_cast<double>(problem.outputs)))) {
  fit.keep("guess.units", units_);
  fit.keep("guess.matrices", matrices_);
  if (units_.size() == blocks_ * columns_ && matrices_.size() == blocks_ * packed_size(columns_))
    find_factors();
}

// The shift covers what the sum has rounded away.
void HessianGuess::find_factors() {
  constexpr double kLeastShift = 1e-6, kGrowth = 10;
  factors_.clear();
  for (double shift = kLeastShift; std::ssize(factors_) < blocks_;) {
    const Index size = packed_size(columns_);
    PivotedCholesky factor(matrices_.segment(std::ssize(factors_) * size, size), columns_, shift,
                           shift / 2);
    if (factor.rank() == columns_)
      factors_.push_back(std::move(factor));
    else if ((shift *= kGrowth) > 1)
      return factors_.clear();
  }
}

Column HessianGuess::own_blocks(const starling_data& data, const Column& x, bool may_sample,
                                double share) const {
  const DataRows rows(data);
  const auto count = static_cast<double>(rows.count());
  const SampledHessians hessians(
      rows, problem_.loss(), problem_.l2, x.data(),
      may_sample ? sampled_rows(count, static_cast<double>(columns_), share) : count);
  const Index size = packed_size(columns_);
  Column blocks(blocks_ * size);
  for (Index block = 0; block < blocks_; ++block) {
    const auto square = hessians.of(blocks_ > 1 ? std::optional<std::size_t>(block) : std::nullopt);
    blocks.segment(block * size, size) =
        share * packed_from(Eigen::Map<const Column>(square.data(), std::ssize(square)), columns_);
  }
  return blocks;
}

// A level of a table has enough rows to hide each of them, but might have only one in a sample.
template <class Real>
Task<bool> HessianGuess::renew(Context<Real>& self, const Column& x) {
  constexpr double kExponentOfUnits = 3;  // of entries up to 1
  const Index d = columns_, size = packed_size(d);
  Summand sum{own_blocks(self.data(), x, !self.cell_limits().has_cells, self.share(self.rank())),
              kExponentOfUnits, 2};
  const auto on_diagonal = [&](Index k) { return k / d * size + packed_at(k % d, k % d); };
  std::vector<double> diagonal;
  for (Index k = 0; k < blocks_ * d; ++k) diagonal.push_back(sum.values[on_diagonal(k)]);
  auto adding = sum_wide(self, std::move(diagonal));
  diagonal = co_await adding;
  if (!all_finite<double>(diagonal)) co_return false;
  Column units(blocks_ * d);
  std::ranges::transform(diagonal, units.begin(),
                         [](double entry) { return entry > 0 ? 1 / std::sqrt(entry) : 1; });
  for (Index block = 0; block < blocks_; ++block)
    scale_packed(sum.values.segment(block * size, size), units.segment(block * d, d));
  const std::vector<Summand*> parts(1, &sum);
  const SumOutcome outcome = co_await exact_sum(self, parts);
  if (!outcome.finite) co_return false;
  units_ = std::move(units);
  matrices_ = std::move(sum.values);
  for (Index k = 0; k < blocks_ * d; ++k) matrices_[on_diagonal(k)] = 1;  // also of an empty column
  find_factors();
  co_return true;
}

bool HessianGuess::needs_all_bits() const {
  constexpr double kLeastPivot = 1e-3;
  return std::ranges::any_of(factors_, [&](const PivotedCholesky& factor) {
    return factor.pivot(columns_ - 1) < kLeastPivot;
  });
}

// Subtracts the mean over the classes of each column, and returns these means.
Column HessianGuess::take_class_means(Column& v) const {
  Column means = Column::Zero(columns_);
  for (Index j = 0; blocks_ > 1 && j < columns_; ++j) {
    for (Index c = 0; c < blocks_; ++c)
      means[j] += v[j * blocks_ + c] / static_cast<double>(blocks_);
    v.segment(j * blocks_, blocks_).array() -= means[j];
  }
  return means;
}

Column HessianGuess::whitened(const Column& v, Index block) const {
  const Index sides = problem_.outputs / blocks_;
  const Column in_units = Column::NullaryExpr(columns_ * sides, [&](Index k) {
    return v[k * blocks_ + block] * units_[block * columns_ + k / sides];
  });
  return factors_[static_cast<std::size_t>(block)].whiten(in_units, sides);
}

// The class means, which a start may have, move by the scaled columns alone.
void HessianGuess::solve(double factor, Column& v) const {
  const Index sides = problem_.outputs / blocks_;
  const Column means = take_class_means(v);
  for (Index block = 0; block < blocks_; ++block) {
    const Column solved =
        factors_[static_cast<std::size_t>(block)].unwhiten(whitened(v, block), sides);
    for (Index k = 0; k < solved.size(); ++k)
      v[k * blocks_ + block] = factor * solved[k] * units_[block * columns_ + k / sides];
  }
  take_class_means(v);
  for (Index k = 0; blocks_ > 1 && k < v.size(); ++k) v[k] += factor * means[k / blocks_];
}

double HessianGuess::inverse_square(const Column& v) const {
  Column apart = v;
  const Column means = take_class_means(apart);
  double sum = static_cast<double>(blocks_) * inner(means, means);
  for (Index block = 0; block < blocks_; ++block) {
    const Column white = whitened(apart, block);
    sum += inner(white, white);
  }
  return sum;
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

// A cheap guess is taken at once. A costly one waits until the rate is known, and a further one
// until the steps have cost more than the guesses.
bool GuessTimer::is_due(const Iterate& here, const Direction& next) {
  constexpr double kCheap = 8, kLeastSteps = 6, kShareToWait = 0.25, kStepsWithGuess = 15;
  if (std::isinf(cost_) || (guesses_ > 0 && problem_.quadratic()) ||
      !std::isnormal(next.decrement) || !std::isnormal(here.size))
    return false;
  bits_.conservativeResize(bits_.size() + 1);
  bits_[bits_.size() - 1] = std::ilogb(next.decrement);
  const double wait = std::max(kLeastSteps, std::max(guesses_ * guesses_, kShareToWait) * cost_);
  const bool is_cheap = guesses_ == 0 && cost_ <= kCheap && bits_.size() > 1 &&
                        next.decrement > std::sqrt(problem_.tolerance) * here.size;
  if (!is_cheap && (static_cast<double>(bits_.size()) < wait ||
                    steps_left(here) < (1 + guesses_) * (cost_ + kStepsWithGuess)))
    return false;
  ++guesses_;
  bits_.resize(0);
  return true;
}

template Task<bool> HessianGuess::renew(Context<float>&, const Column&);
template Task<bool> HessianGuess::renew(Context<double>&, const Column&);

}  // namespace starling::descent
