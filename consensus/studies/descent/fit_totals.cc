// Each loss is a negative log likelihood up to a term without x. So the totals need the loss at x,
// the loss of the null model, and two constants: the loss of a perfect fit, which a deviance leaves
// out, and the term that completes the likelihood.

#include "consensus/studies/descent/fit_totals.h"

#include <numbers>

#include "consensus/studies/descent/sandwich.h"
#include "consensus/studies/objectives/concordance.h"
#include "consensus/studies/objectives/hazards.h"

namespace starling::descent {

namespace {

// The places in a sum. The weight of each class follows them.
enum Total : std::size_t {
  kNullLoss,
  kNullSlope,
  kNullCurvature,
  kLoss,
  kPerfectLoss,
  kLogConstant,
  kRows,
  kEvents,
  kFrequency,
  kFractional,
  kPearson,
  kPearsonVariance,
  kConcordant,
  kPairs,
  kPairsAA,
  kPairsAB,
  kPairsBB,
  kClusters,
  kNotBinary,
  kTotals
};
using Totals = std::vector<double>;

double weight_in_file(const DataRows& rows, std::uint64_t row) {
  return rows.data().weight ? rows.weight(row) * rows.data().weight_unit : 1;
}

double trials_of(const DataRows& rows, std::uint64_t row) {
  return rows.data().trials ? rows.data().trials[row] : 1;
}

double log_factorial(double n) {
  int sign = 0;
  return n == 0 || n == 1 ? 0 : lgamma_r(n + 1, &sign);
}

double x_log_x(double x) { return x > 0 ? x * std::log(x) : 0; }

// Of the null model with this intercept: the first three places.
void add_null_model(const Problem& problem, const DataRows& rows, double intercept, Totals& t) {
  for (std::uint64_t row = 0; row < rows.count(); ++row) {
    double z = intercept, second = 0;
    t[kNullLoss] += weighted_derivatives(problem.loss, rows.label(row), rows.offset(row),
                                         weight_in_file(rows, row), &z, &second);
    t[kNullSlope] += z;
    t[kNullCurvature] += second;
  }
}

void add_constants(RowLoss loss, double y, double weight, double trials, Totals& t) {
  if (loss == RowLoss::squared) t[kLogConstant] += std::log(weight) / 2;
  if (loss == RowLoss::poisson) t[kLogConstant] += weight * (x_log_x(y) - y - log_factorial(y));
  if (loss != RowLoss::logistic || y == 0 || y == 1) return;
  t[kPerfectLoss] -= weight * (x_log_x(y) + x_log_x(1 - y));
  t[kLogConstant] +=
      weight / trials *
      (log_factorial(trials) - log_factorial(y * trials) - log_factorial((1 - y) * trials));
}

void add_rows(const Problem& problem, const DataRows& rows, const Column& x, Totals& t) {
  constexpr double kLeastVariance = 1e-6;  // of a label; below it, the row is separated
  const RowLoss loss = problem.loss;
  const auto outputs = static_cast<std::size_t>(problem.outputs);
  std::vector<double> scores = rows.scores(x.data(), outputs);
  for (std::uint64_t row = 0; row < rows.count(); ++row) {
    const double y = rows.label(row), weight = weight_in_file(rows, row), n = trials_of(rows, row);
    double* const z = &scores[row * outputs];
    double second = 0;
    *z += rows.offset(row);
    t[kLoss] +=
        weight * loss_derivatives(loss, y, outputs, z, outputs > 1 ? nullptr : &second, 1).value();
    add_constants(loss, y, weight, n, t);
    if (outputs > 1) t[kTotals + static_cast<std::size_t>(y)] += weight;
    if (outputs > 1 || loss == RowLoss::squared) continue;
    t[kEvents] += loss == RowLoss::logistic ? std::round(y * n) : y;
    t[kNotBinary] += y != 0 && y != 1;
    if (second > 0) t[kPearson] += weight * *z * *z / second;
    if (second < kLeastVariance) continue;
    t[kPearsonVariance] += 2 + (loss == RowLoss::logistic ? 1 - 6 * second : 1) / (n * second);
  }
  if (loss == RowLoss::logistic) {
    for (std::uint64_t row = 0; row < rows.count(); ++row) {
      t[kTotals] += weight_in_file(rows, row) * (1 - rows.label(row));
      t[kTotals + 1] += weight_in_file(rows, row) * rows.label(row);
    }
  }
}

// Weights u times as large add log u to each log S_k of hazards.h.
void add_risk_sets(const DataRows& rows, const Column& x, Totals& t) {
  const RiskSets sets(rows);
  const double unit = rows.data().weight ? rows.data().weight_unit : 1;
  std::vector<double> scores = rows.scores(x.data());
  t[kLoss] = unit * Hazards(rows, sets, scores).loss;
  t[kNullLoss] = unit * Hazards(rows, sets, std::vector<double>(rows.count())).loss;
  for (std::uint64_t row = 0; row < rows.count(); ++row) {
    scores[row] += rows.offset(row);
    t[kEvents] += rows.label(row);
    for (const Total place : {kLoss, kNullLoss})
      t[place] += rows.label(row) * weight_in_file(rows, row) * std::log(unit);
  }
  const RankedPairs pairs = concordance(rows, sets, scores);
  t[kConcordant] = pairs.concordant;
  t[kPairs] = pairs.all;
  t[kPairsAA] = pairs.aa;
  t[kPairsAB] = pairs.ab;
  t[kPairsBB] = pairs.bb;
}

// The intercept at which the null model is evaluated first. The columns are centered, so that of
// the whole model is near its optimum.
double first_intercept(const Problem& problem, const Column& x) {
  return problem.intercept && !problem.classifies ? x[x.size() - 1] : 0;
}

Totals own_totals(const Problem& problem, const DataRows& rows, const Column& x) {
  constexpr double kRounding = 1e-9;
  Totals t(kTotals + (problem.classifies ? rows.classes() : 0));
  if (problem.survival) add_risk_sets(rows, x, t);
  if (!problem.survival) add_rows(problem, rows, x, t);
  if (!problem.survival && problem.outputs == 1)
    add_null_model(problem, rows, first_intercept(problem, x), t);
  t[kRows] = static_cast<double>(rows.count());
  for (std::uint64_t row = 0; row < rows.count(); ++row) {
    const double frequency = weight_in_file(rows, row) / trials_of(rows, row);
    t[kFrequency] += frequency;
    t[kFractional] += std::abs(frequency - std::round(frequency)) > kRounding * frequency;
  }
  if (rows.data().cluster)
    t[kClusters] = static_cast<double>(std::ranges::max(cluster_numbers(rows)) + 1);
  return t;
}

// Exact, except for a logistic regression with an intercept and offsets.
double null_loss(const Problem& problem, const Totals& t) {
  const double slope = t[kNullSlope], curvature = t[kNullCurvature];
  if (problem.outputs > 1 && !problem.intercept)
    return t[kFrequency] * std::log(static_cast<double>(problem.outputs));
  if (!problem.intercept || problem.survival) return t[kNullLoss];
  if (problem.quadratic()) return t[kNullLoss] - slope * slope / curvature / 2;
  if (problem.counts) return t[kNullLoss] - slope - curvature * x_log_x(1 - slope / curvature);
  double all = 0, loss = 0;
  for (std::size_t k = kTotals; k < t.size(); ++k) all += t[k];
  for (std::size_t k = kTotals; k < t.size(); ++k) loss -= all * x_log_x(t[k] / all);
  return loss;
}

// Least squares takes its weights as inverse variances, which need not be whole.
bool has_survey_weights(const Problem& problem, const Totals& t) {
  constexpr double kSurveyWeight = 50, kSurveyRows = 100;
  return (t[kFractional] > 0 && !problem.quadratic()) ||
         (t[kFrequency] >= kSurveyWeight * t[kRows] && t[kRows] >= kSurveyRows);
}

// Pearson's statistic must be both large and far beyond chance. With labels of only 0 and 1 it says
// nothing: one early event can make it as large as it likes.
bool is_overdispersed(const Problem& problem, const starling_data& data, const Totals& t) {
  constexpr double kDispersion = 1.25, kDeviations = 3.5;
  const double freedom = t[kRows] - static_cast<double>(problem.dimension),
               pearson = t[kPearson] * t[kRows] / t[kFrequency];
  return (data.trials || (problem.counts && t[kNotBinary] > 0)) && freedom >= 1 &&
         pearson >= kDispersion * freedom &&
         pearson - freedom >= kDeviations * std::sqrt(t[kPearsonVariance]);
}

// Newton's method on the intercept. It halves the interval around the optimum where a step would
// leave it.
template <class Real>
Task<double> logistic_null_loss(Context<Real>& self, const Problem& problem, const DataRows& rows,
                                Totals t) {
  constexpr int kMostSums = 60;
  constexpr double kDone = 1e-10;
  double intercept = 0, low = -INFINITY, high = INFINITY, reach = 2;
  for (int sums = 0; sums < kMostSums; ++sums, reach *= 2) {
    const double step = -t[kNullSlope] / t[kNullCurvature], gain = -step * t[kNullSlope] / 2;
    if (gain <= kDone * t[kNullLoss]) co_return t[kNullLoss] - gain;
    (step > 0 ? low : high) = intercept;
    intercept += std::clamp(step, -reach, reach);
    if (!(intercept > low && intercept < high)) intercept = (low + high) / 2;
    t.assign(kNullCurvature + 1, 0);
    add_null_model(problem, rows, intercept, t);
    t = co_await sum_wide(self, t);
  }
  co_return kNotMeasured;
}

}  // namespace

template <class Real>
Task<FitTotals> sum_totals(Context<Real>& self, const Problem& problem, Column x) {
  const starling_data data = self.data();
  const DataRows rows(data);
  const Totals own = own_totals(problem, rows, x);
  const Totals t = co_await sum_wide(self, own);
  double null = null_loss(problem, t);
  if (problem.loss == RowLoss::logistic && problem.intercept && data.offset)
    null = co_await logistic_null_loss(self, problem, rows, t);
  const RankedPairs pairs{t[kConcordant], t[kPairs], t[kPairsAA], t[kPairsAB], t[kPairsBB]};
  FitTotals totals{.deviance = 2 * (t[kLoss] - t[kPerfectLoss]),
                   .null_deviance = 2 * (null - t[kPerfectLoss]),
                   .log_likelihood = t[kLogConstant] - t[kLoss],
                   .rows = t[kRows],
                   .events = t[kEvents],
                   .frequency = t[kFrequency],
                   .pearson = t[kPearson],
                   .concordance = pairs.share(),
                   .concordance_error = pairs.error(),
                   .clusters = t[kClusters],
                   .has_survey_weights = has_survey_weights(problem, t),
                   .is_overdispersed = is_overdispersed(problem, data, t)};
  if (problem.quadratic())
    totals.log_likelihood =
        t[kLogConstant] -
        t[kRows] / 2 * (std::log(2 * std::numbers::pi * totals.deviance / t[kRows]) + 1);
  co_return totals;
}

template Task<FitTotals> sum_totals(Context<float>&, const Problem&, Column);
template Task<FitTotals> sum_totals(Context<double>&, const Problem&, Column);

}  // namespace starling::descent
