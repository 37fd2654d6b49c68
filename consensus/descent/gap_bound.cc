#include "consensus/descent/gap_bound.h"

#include <algorithm>
#include <cmath>
#include <limits>

namespace starling::descent {

double gap_by_penalty(const Problem& problem, const starling_data& data, const Iterate& here,
                      const Column& g) {
  constexpr double kCurvaturePerLoss = 0.01;  // of an intercept, if rows can be sure of their label
  if (!problem.linear || !problem.penalized()) return INFINITY;
  const double value = here.value + problem.penalty(here.x);
  const Index coefficients = problem.dimension - (problem.intercept ? problem.outputs : 0);
  // Huber's loss curves only in the rows within delta, whose share is about delta^2 over the loss.
  const double of_loss =
      problem.quadratic() ? 1
      : problem.loss == RowLoss::huber
          ? kCurvaturePerLoss / (1 + here.value / (problem.loss.shape * problem.loss.shape))
          : kCurvaturePerLoss * here.value;
  double by_l2 = 0, flattest = of_loss, moved = 0, steepest = 0;
  // A slope that rounding has made 0 proves nothing if its column has almost no penalty.
  const double rounding = std::numeric_limits<double>::epsilon() * std::sqrt(std::abs(value));
  for (Index k = 0; k < coefficients; ++k) {
    const double slope = std::max(std::abs(g[k]), rounding);
    if (slope == 0) continue;
    const double curvature = problem.l2 * (data.penalty ? data.penalty[problem.column_of(k)] : 1);
    flattest = std::min(flattest, curvature);
    by_l2 += slope * slope / (2 * curvature);
    moved += std::abs(g[k] * here.x[k]);
    steepest = std::max(steepest, slope / (problem.smooth() ? 0 : problem.l1[k]));
  }
  const Column intercepts = g.tail(problem.dimension - coefficients);
  const double half_square = inner(intercepts, intercepts) / 2;
  const auto of_intercepts = [&](double by) { return half_square > 0 ? half_square / by : 0; };
  return std::min(by_l2 + of_intercepts(flattest),
                  moved + (steepest > 0 ? value * steepest : 0) + of_intercepts(of_loss));
}

bool is_proven(const Problem& problem, const starling_data& data, const Iterate& here,
               double slack) {
  if (!problem.linear || !std::isfinite(here.value)) return false;
  const double value = here.value + problem.penalty(here.x);
  if (problem.classifies && value <= kSeparatedLoss) return true;
  if (!problem.penalized()) return false;
  const double gap =
      gap_by_penalty(problem, data, here, problem.subgradient(here.x, here.gradient));
  const double share = slack * problem.tolerance;
  return gap <= share / (1 + share) * value;  // the target is a share of F*
}

bool may_end_by_proof(const Problem& problem, const starling_data& data, const Iterate& here,
                      const Direction& next, double slack) {
  constexpr double kWorthALook = 10;  // the decrement, as a multiple of the target
  return problem.confirms && !problem.is_small && !problem.stop.names_target() &&
         problem.penalized() &&
         next.decrement <=
             kWorthALook * problem.tolerance * (here.value + problem.penalty(here, next)) &&
         is_proven(problem, data, here, slack);
}

double gap_by_digits(const Problem& problem, double square) {
  // A gradient with a rounding error of 4e-15, or 1e-8 in float32, gets a tenth of the target.
  return square / problem.by_precision(1.6e-20, 1e-11);
}

}  // namespace starling::descent
