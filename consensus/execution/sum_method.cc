#include "consensus/execution/sum_method.h"

#include <algorithm>
#include <bit>

#include "consensus/descent/costs.h"
#include "consensus/descent/curvature_pairs.h"
#include "consensus/descent/exact_sum.h"
#include "consensus/execution/mixing_way.h"
#include "consensus/objectives/rows.h"

namespace starling::execution {

namespace {

// Typical counts on real tables.
constexpr double kNewtonSums = 10, kLbfgsSums = 150;
// Sparse columns hardly correlate, so with a penalty lbfgs needs far fewer sums.
constexpr double kEasyLbfgsSums = 50;
constexpr double kSparseSlowdown = 16, kProductsOfLoss = 50;

// No run measures its links. Far ones favor the few sums of Newton's method, and thin ones the
// short sums of L-BFGS. The choice assumes a local network, which lies between them.
constexpr AssumedLink kNearLink{.latency_s = 0.0005, .bytes_per_s = 125e6};
constexpr AssumedLink kFarLink{.latency_s = 0.025, .bytes_per_s = 12.5e6};
constexpr AssumedLink kThinLink{.latency_s = 0.001, .bytes_per_s = 2.5e6};
constexpr std::uint64_t kSmallModel = 256;  // its Hessian has 256 KiB

// Newton's method is more precise and its count more certain, which is worth this time.
constexpr double kNewtonBonusSeconds = 0.05, kNewtonBonusFactor = 1.1;
// Only it gives standard errors, and whoever fits a linear model without a penalty wants them.
constexpr double kErrorsBonusSeconds = 60;
constexpr double kMostAutomaticBytes = 1 << 30;
// The check uses a Hessian that needs at most this memory, and this time beyond that of lbfgs.
constexpr double kMostCheckBytes = 1 << 28, kCheckSeconds = 10;

// Rounded up to a power of two, because the other nodes learn this number.
std::uint64_t rough_work(double products) {
  return std::bit_ceil(static_cast<std::uint64_t>(std::min(products, 0x1p60)));
}

double values_of_pairs(const ProblemSize& size) {
  return 2 * static_cast<double>(size.dimension) *
         static_cast<double>(CurvaturePairs::capacity(size, false));
}

struct BothCosts {
  BothCosts(const ProblemSize& size, const std::vector<MixPlan>& plans, const AssumedLink& link)
      : newton(predict_sums(*find_algorithm("newton"), size, plans, link)),
        lbfgs(predict_sums(*find_algorithm("lbfgs"), size, plans, link)) {}
  // How many sums of lbfgs take as long as a whole fit by Newton's method.
  double break_even() const { return newton.seconds / (lbfgs.seconds / lbfgs.sums); }
  SumCosts newton, lbfgs;
};

bool affords_check(const ProblemSize& size, const std::vector<MixPlan>& plans) {
  if (size.hessian_work >= ProblemSize::kNoHessian) return false;
  const auto [newton, lbfgs] = BothCosts(size, plans, kFarLink);
  return newton.memory_bytes <= kMostCheckBytes &&
         newton.seconds / newton.sums <= lbfgs.seconds + kCheckSeconds;
}

// Whether lbfgs is likely to need few sums, so that it should try first.
bool looks_easy(const ObjectiveSettings& objective, bool linear, const ProblemSize& size) {
  return linear && size.sparse && size.dimension > kSmallModel &&
         (objective.l2 > 0 || objective.l1 > 0);
}

// An easy look can deceive. Once lbfgs has cost as much as Newton's method would, that takes over.
std::uint64_t step_of_handover(const ProblemSize& size, const std::vector<MixPlan>& plans) {
  const double sums = BothCosts(size, plans, kFarLink).break_even();
  return static_cast<std::uint64_t>(std::max(kLbfgsSums, sums));
}

// A function has no scales for its variables, so L-BFGS may crawl. Probes find the units, and then
// need about d sums for each of a few steps.
std::uint64_t handover_of_function(const RunParameters& parameters) {
  constexpr std::uint64_t kMostVariables = 500, kLeastSteps = 200, kStepsPerVariable = 20;
  const std::uint64_t d = parameters.constants.size.dimension;
  return parameters.fit.linear || d > kMostVariables ? 0 : kLeastSteps + kStepsPerVariable * d;
}

// Of whole fits. Least squares has only one Hessian, and Newton's method reuses the last ones of
// other models. With a sampled Hessian, the steps of lbfgs no longer depend on the columns.
struct FitSeconds {
  FitSeconds(const ObjectiveSettings& objective, const FitSettings& fit, const ProblemSize& size,
             const std::vector<MixPlan>& plans) {
    constexpr double kHessians = 6, kQuadraticSums = 4, kGuidedSums = 25;
    const BothCosts typical(size, plans, kNearLink);
    const double with_hessian = typical.newton.seconds / typical.newton.sums;
    const double without = typical.lbfgs.seconds / typical.lbfgs.sums;
    const double factoring = cholesky_seconds(static_cast<double>(size.dimension));
    const double hessians = fit.quadratic() ? 1 : kHessians;
    newton = hessians * with_hessian + factoring +
             ((fit.quadratic() ? kQuadraticSums : kNewtonSums) - hessians) * (without + factoring);
    lbfgs = without * (looks_easy(objective, fit.linear, size) ? kEasyLbfgsSums : kLbfgsSums);
    const PreconditionerPlan preconditioner(size, 1, typical.lbfgs.plan.sum->nodes,
                                            /*is_first=*/false);
    if (fit.linear && !fit.survival && !objective.nonsmooth() && preconditioner.rank() > 0)
      lbfgs = std::min(lbfgs, kGuidedSums * without + preconditioner.seconds());
  }
  double newton, lbfgs;
};

AlgorithmChoice choose_by_size(const ObjectiveSettings& objective, const FitSettings& fit,
                               const ProblemSize& size, const std::vector<MixPlan>& plans) {
  const std::string full = "full gradients; ";
  if (size.hessian_work >= ProblemSize::kNoHessian) return {"lbfgs", full + "no Hessian"};
  const std::string hessian =
      full + "a Hessian of " + std::to_string(size.dimension) + " parameters ";
  const BothCosts far(size, plans, kFarLink);
  if (far.newton.memory_bytes > kMostAutomaticBytes)
    return {"lbfgs", hessian + "needs too much memory"};
  AlgorithmChoice too_costly{"lbfgs", hessian + "costs more time than it saves"};
  if (looks_easy(objective, fit.linear, size) && !objective.validate &&
      BothCosts(size, plans, kThinLink).break_even() > kEasyLbfgsSums)
    return too_costly;
  const FitSeconds seconds(objective, fit, size, plans);
  const double longer = seconds.newton - kNewtonBonusFactor * seconds.lbfgs;
  if (longer <= kNewtonBonusSeconds) return {"newton", hessian + "saves time"};
  if (objective.validate) return {"newton", hessian + "serves the validation"};
  if (fit.linear && objective.l2 == 0 && !objective.nonsmooth() &&
      (far.newton.seconds - far.lbfgs.seconds <= kErrorsBonusSeconds ||
       objective.errors != "auto" || !objective.cluster.empty()))
    return {"newton", hessian + "gives standard errors"};
  return too_costly;
}

// Gossip sends each value over every link in every gossip step, so thin links decide.
double gossip_seconds(const AlgorithmEntry& method, const ProblemSize& size, double hops) {
  constexpr double kNeighbors = 2;
  const SumWork work = sum_work(method, size);
  const double bytes = kNeighbors * sizeof(double) * static_cast<double>(work.words);
  return work.gradient_s + work.step_s +
         hops * (kThinLink.latency_s + bytes / kThinLink.bytes_per_s);
}

}  // namespace

void require_hessian(const Settings& settings, const Objective& objective) {
  const AlgorithmEntry* const algorithm = find_algorithm(settings.algorithm.kind);
  if (!algorithm || !algorithm->needs_hessian()) return;
  const std::string advice = algorithm->uses_sums() ? "; use \"lbfgs\"" : "; use \"gossip\"";
  const std::string key = "shared.algorithm.kind = \"" + settings.algorithm.kind + "\": ";
  if (!objective.has_hessian()) throw SettingsError(key + "this objective has no Hessian" + advice);
  if (objective.dimension() > kMostNewtonParameters)
    throw SettingsError(key + "a Hessian of " + std::to_string(objective.dimension()) +
                        " parameters is too large, the limit is " +
                        std::to_string(kMostNewtonParameters) + advice);
}

ProblemSize size_of(const Objective& objective) {
  const starling_data& data = objective.data();
  const auto d = static_cast<double>(objective.dimension());
  double gradient = d, hessian = d * d;
  bool sparse = false;
  if (data.rows > 0) {
    const auto rows = static_cast<double>(data.rows), columns = static_cast<double>(data.columns);
    const double outputs = std::max(d / columns, 1.0),
                 entries = data.time ? columns : static_cast<double>(stored_values(data)) / rows;
    gradient = rows * outputs * (2 * entries + kProductsOfLoss);
    hessian = rows * outputs * (outputs + 1) / 4 *
              std::min(columns * columns, kSparseSlowdown * entries * entries);
    sparse = kSparseSlowdown * entries * entries < columns * columns;
  }
  return {objective.dimension(), rough_work(gradient),
          objective.has_hessian() ? rough_work(hessian) : ProblemSize::kNoHessian, sparse,
          objective.has_lost_digits()};
}

SumWork sum_work(const AlgorithmEntry& method, const ProblemSize& size) {
  const bool newton = method.sums == AlgorithmEntry::Sums::hessians;
  const auto d = static_cast<double>(size.dimension);
  const auto values =
      static_cast<std::uint64_t>(std::min(2 + d + (newton ? d * (d + 1) / 2 : 0), 0x1p56));
  return {words_of_sum(values, newton ? 3 : 2), newton ? kNewtonSums : kLbfgsSums,
          pass_seconds(size),
          newton ? static_cast<double>(size.hessian_work) / kHessianRate + cholesky_seconds(d)
                 : 2 * values_of_pairs(size) / kVectorRate};
}

SumCosts predict_sums(const AlgorithmEntry& method, const ProblemSize& size,
                      const std::vector<MixPlan>& plans, const AssumedLink& link) {
  const bool newton = method.sums == AlgorithmEntry::Sums::hessians;
  const auto d = static_cast<double>(size.dimension);
  const SumWork work = sum_work(method, size);
  SumCosts costs{fastest_sum(plans, work.words), work.words, work.sums};
  const SumRoute& route = *costs.plan.sum;
  costs.seconds =
      work.sums * (work.gradient_s + work.step_s + sum_seconds(route, work.words, link));
  // The buffers of two sums exist at the same time. A schedule has one for each round.
  const int buffers = 2 * (route.kind == SumRoute::Kind::schedule ? route.steps + 1 : 2);
  costs.memory_bytes = sizeof(double) * (newton ? 3 * d * d : values_of_pairs(size)) +
                       buffers * static_cast<double>(route.bytes(costs.words));
  return costs;
}

void plan_sums(const Settings& settings, RunParameters& parameters) {
  const std::vector<MixPlan> plans = sum_plans(parameters, settings.mixing.acceleration);
  if (plans.empty())
    throw SettingsError(
        "shared.topology: the rounds of this graph reach no exact sum, which newton and lbfgs "
        "need; use an undirected graph or \"base_graph\"");
  const ProblemSize& size = parameters.constants.size;
  const ObjectiveSettings& keys = settings.objective;
  const bool linear = parameters.fit.linear;
  if (settings.algorithm.by_size)
    parameters.algorithm = choose_by_size(keys, parameters.fit, size, plans);
  FitSettings& fit = parameters.fit;
  const bool is_newton = parameters.algorithm.kind == "newton";
  fit.affords_hessian = is_newton || (linear && affords_check(size, plans));
  const bool turns_to_newton = settings.algorithm.by_size && !is_newton && fit.affords_hessian &&
                               looks_easy(keys, linear, size);
  if (turns_to_newton) fit.handover = step_of_handover(size, plans);
  if (!is_newton && !linear) fit.handover = handover_of_function(parameters);
  // The route must suit the longest sums that may come.
  const std::string longest = turns_to_newton ? "newton" : parameters.algorithm.kind;
  parameters.mix = predict_sums(*find_algorithm(longest), size, plans).plan;
}

void choose_tracked_method(const Settings& settings, RunParameters& parameters, int hops) {
  constexpr double kNewtonSteps = 12, kLbfgsSteps = 100, kMixesOfLbfgs = 2;
  if (settings.algorithm.why.empty() || settings.algorithm.kind != "gossip_lbfgs") return;
  // Gossip has no masks, and the Hessian of a private table has its counts for each pair of levels.
  if (!parameters.fit.affords_hessian || settings.objective.data.empty()) return;
  // A Hessian in float32 loses the digits for which it is sent, and only L-BFGS can rest.
  if (settings.precision != Precision::float64 || settings.stop.uses_whole_budget) return;
  const ProblemSize& size = parameters.constants.size;
  if (kNewtonSteps * gossip_seconds(*find_algorithm("newton"), size, hops) <
      kLbfgsSteps * gossip_seconds(*find_algorithm("lbfgs"), size, kMixesOfLbfgs * hops))
    parameters.algorithm = {"gossip_newton", settings.algorithm.why + "; a Hessian of " +
                                                 std::to_string(size.dimension) +
                                                 " parameters saves time"};
}

void plan_check(const Settings& settings, RunParameters& parameters) {
  constexpr double kMostValues = 1 << 27;  // of the Hessians of all nodes, as in a simulation
  constexpr std::uint64_t kMostBatchSteps = 1000, kMostTrackedSteps = 2000,
                          kPatienceWithFixedSteps = 10;
  const std::optional<MixPlan> plan = plain_sum_plan(parameters);
  if (!plan)
    throw SettingsError("shared.topology: information does not reach every node of this schedule");
  parameters.sums = *plan;
  FitSettings& fit = parameters.fit;
  const ProblemSize& size = parameters.constants.size;
  const auto d = static_cast<double>(size.dimension);
  fit.affords_hessian =
      find_algorithm(parameters.algorithm.kind)->needs_hessian() ||
      (fit.linear && affords_check(size, {*plan}) && plan->sum->nodes * d * d <= kMostValues);
  if (!settings.stop.to_optimum || settings.algorithm.why.empty()) return;
  if (parameters.has_noise()) {  // one pass: a second one gains less than an exact step
    const double rows_per_step =
        static_cast<double>(parameters.sampling.batch) * parameters.local_steps;
    fit.handover =
        std::min(static_cast<std::uint64_t>(std::ceil(parameters.most_samples / rows_per_step)),
                 kMostBatchSteps);
  } else if (ends_by_itself(settings)) {
    fit.handover = fit.affords_hessian ? kMostTrackedSteps : handover_of_function(parameters);
  } else if (settings.objective.is_function()) {
    fit.handover = kPatienceWithFixedSteps * handover_of_function(parameters);
  }
}

}  // namespace starling::execution
