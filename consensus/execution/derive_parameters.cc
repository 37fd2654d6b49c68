#include "consensus/execution/derive_parameters.h"

#include <algorithm>
#include <cmath>
#include <string>

#include "consensus/descent/tracking_mix.h"
#include "consensus/execution/automatic_step.h"
#include "consensus/execution/row_constants.h"
#include "consensus/execution/sum_method.h"
#include "consensus/mixing/sum_planner.h"
#include "consensus/objectives/objective.h"
#include "consensus/program/step_schedule.h"
#include "topology/schedules/one_way.h"
#include "topology/text.h"

namespace starling::execution {

namespace {

constexpr long long kMaxSteps = 10'000;
// Visited edges. An agreement round needs only an upper bound of the diameter, and the exact one
// may cost n^2.
constexpr double kDiameterWork = 1e7;
constexpr double kRoundingGap = 1e-12;    // a smaller spectral gap cannot be told from 0
constexpr double kSingleRounding = 1e-6;  // the same for weights that were float32

[[noreturn]] void refuse_unweighted(const std::string& name) {
  throw SettingsError(
      "shared.topology.weights = \"" + name +
      "\" averages nodes, but shared.objective.weighting = \"samples\" and the nodes have "
      "different numbers of samples; use weights = \"data_weighted\", \"fdla\", \"fmmc\" or "
      "\"auto\", or weighting = \"nodes\"");
}

// The algorithms for undirected graphs mix by (I + W^K) / 2 or I - W^K, unless they need a strong
// contraction. An eigenvalue of -1 then does no harm, but an even K turns it into 1.
bool damps_its_mix(const Settings& settings) {
  const AlgorithmEntry* algorithm = find_algorithm(settings.algorithm.kind);
  return algorithm && algorithm->needs == GraphNeed::symmetric_static &&
         !(algorithm->modes && algorithm->modes->weakest_mix < 1) && settings.mixing.steps % 2 == 1;
}

// With lambda_n = -1, two groups of nodes swap their values forever. A Chebyshev polynomial maps
// that eigenvalue away, and relays and pairs do not use W. The best weights of a long ring are near
// both ends, which is slow but not periodic.
void refuse_periodic(const Settings& settings, const MixingMatrix& matrix) {
  const WayEntry& way = way_of(settings);
  if (way.mixer != "none" || way.way == MixingWay::exact_sums || way.way == MixingWay::pairwise)
    return;
  if (way.way == MixingWay::plain && damps_its_mix(settings)) return;
  if (std::ranges::min(matrix.diagonal) > kSingleRounding &&
      std::ranges::none_of(matrix.weights, [](double w) { return w < 0; }))
    return;  // by Gershgorin's discs
  const Spectrum found = spectrum(matrix);
  if (1 + found.lambda_n > std::clamp(found.gap_2 / 100, kRoundingGap, kSingleRounding)) return;
  throw SettingsError(
      "shared.topology.weights = \"file\": the nodes do not agree under these weights: they are "
      "periodic (lambda_n = " +
      shortest(found.lambda_n) +
      "), so two groups of nodes swap their values forever; let each node keep a share of its "
      "value, as in (I + W) / 2");
}

// The weights of the file. On another graph, for example after a change of members, they might not
// average at all.
MixingMatrix matrix_from_file(const Settings& settings, const Graph& graph, bool weigh) {
  const TopologySettings& topology = settings.topology;
  if (weigh) refuse_unweighted("file");
  if (graph.edge_list() != topology.weighted_edges)
    throw SettingsError(
        "shared.topology.weights = \"file\": the weights belong to the graph of the file, and the "
        "members form another graph; use a weight rule");
  MixingMatrix matrix = mixing_matrix_from_weights(graph, topology.edge_weights);
  matrix.note.rule = "file";
  matrix.note.why = use_of_weights(settings).value_or("used as given");
  refuse_periodic(settings, matrix);
  return matrix;
}

MixingMatrix local_weights(const Graph& graph, std::span<const double> samples, const char* why) {
  MixingMatrix matrix = samples.empty() ? make_mixing_matrix("metropolis", graph)
                                        : make_mixing_matrix("data_weighted", graph, samples);
  matrix.note.why = why;
  return matrix;
}

// Why weights = "auto" uses a local rule instead of the fastest weights; null: it does not.
//
// The fastest weights have lambda_n = -slem. This does not matter for a mix that contracts by 0.05
// or uses a Chebyshev polynomial. But a fixed number of plain steps passes lambda_n on to the
// algorithm, whose step size shrinks with 1 + lambda_n. The fastest weights also need the whole
// graph, and nodes that estimate the spectrum do not use it.
const char* why_local(const Settings& settings) {
  const WayEntry& way = way_of(settings);
  if (way.local_weights) return way.local_weights;
  if (settings.topology.spectrum == "gossip")
    return "spectrum = gossip needs weights that depend only on the neighbors' degrees";
  if (way.way == MixingWay::plain && settings.mixing.steps > 0)
    return "plain gossip with a fixed number of steps needs a lambda_n far from -1";
  return nullptr;
}

// Such weights need scaled objectives. Equal shares become unequal with adopted rows or a new node.
bool knows_no_samples(const std::string& weights) {
  return weights == "file" || std::ranges::any_of(weight_rules(), [&](const WeightRule& rule) {
           return rule.name == weights && rule.averages == Averages::nodes;
         });
}

// K for steps = "auto".
int chosen_steps(const Settings& settings, const Mixing& mixing, const Spectrum& found,
                 double target = kMixContraction) {
  const WayEntry& way = way_of(settings);
  const bool one_step = way.allows(Feature::fixed_steps) && !way.allows(Feature::several_steps);
  if (mixing.matrix.graph.nodes() == 1 || one_step) return 1;
  if (way.way == MixingWay::exact_sums) return 1;  // plan_sums() decides
  const long long steps =
      mixing.schedule
          ? schedule_steps(*mixing.schedule, target)
          : mixer_of(settings, nature_of(mixing)).steps_for(mixing.matrix, found, target);
  // One-way links have no acceleration. A weaker mix still converges, with a shorter step.
  if (steps > kMaxSteps && !needs_all_links(mixing.schedule.get()))
    throw SettingsError("shared.mixing.steps = \"auto\": this graph needs " +
                        std::to_string(steps) + " gossip steps per mix; the limit is " +
                        std::to_string(kMaxSteps) +
                        "; use a better connected graph, or set a number of steps");
  return static_cast<int>(std::clamp(steps, 1LL, kMaxSteps));
}

// n pi_i, if the run averages nodes but the objective weighs samples. Empty: 1 for all nodes.
std::vector<double> objective_scale(const Settings& settings, std::span<const double> samples) {
  const bool even =
      std::all_of(samples.begin(), samples.end(), [&](double m) { return m == samples[0]; });
  if (settings.objective.weighting != "samples" || even) return {};
  double total = 0;
  for (const double m : samples) total += m;
  std::vector<double> scale;
  for (const double m : samples) scale.push_back(static_cast<double>(samples.size()) * m / total);
  return scale;
}

// Bounds that hold on any connected graph, from one row of W: lambda_n by Gershgorin's disc, and
// 1 - lambda_2 >= w_min (2 - 2 cos(pi / n)) by Fiedler's bound for a reversible W.
Spectrum certain_interval(const MixingMatrix& matrix, NodeId self) {
  const NodeId nodes = matrix.graph.nodes();
  Spectrum bound{.gap_2 = 1, .lambda_n = 0, .method = "bound"};
  if (nodes == 1) return bound;
  const double heaviest = *std::max_element(matrix.stationary.begin(), matrix.stationary.end());
  double least = 1, disc = 0;
  for (const double w : matrix.row(self)) {
    disc += std::abs(w);
    least = std::min(least, matrix.stationary[self] * w / heaviest);
  }
  const double half_angle = std::sin(1.5707963267948966 / nodes);     // 1 - cos(x) = 2 sin^2(x / 2)
  bound.gap_2 = std::max(least * 4 * half_angle * half_angle, 1e-9);  // weights may be negative
  bound.lambda_n = std::clamp(matrix.diagonal[self] - disc, -1.0, 0.0);
  return bound;
}

// Graphs of unequal degrees need half of the automatic step size, too: a star with a slow leaf
// diverges at 0.5 / L, although the rule of gradient_tracking allows 0.6 / L.
double late_step_factor(const Settings& settings, const AlgorithmEntry& algorithm,
                        const Graph& graph) {
  if (settings.algorithm.step_size > 0 || settings.synchrony.parcels()) return 1;
  for (NodeId i = 1; i < graph.nodes(); ++i)
    if (graph.neighbors(i).size() != graph.neighbors(0).size()) return 0.5;
  return algorithm.late_step_factor;
}

// Sets the mix and the step size of the parameters. If no step size is stable with that mix, it
// gets more gossip steps, unless the user has chosen their number for this graph. The check assumes
// the worst curvatures that the constants allow, so such a run may well converge. It gets the step
// size of the algorithm's rule and a warning, and fails if the nodes fly apart. Late gradients
// would make it fly apart, so they get the gossip steps.
void plan_steps(const Settings& settings, RunParameters& parameters, int steps, bool checks) {
  constexpr int kMostTried = 1024;
  const AlgorithmEntry& algorithm = *find_algorithm(settings.algorithm.kind);
  const auto step_size_with = [&](int k, bool is_checked) {
    parameters.mix = parameters.schedule ? schedule_mix(*parameters.schedule, k)
                                         : mixer_of(settings, nature_of(parameters))
                                               .make(parameters.matrix, parameters.spectrum, k);
    return step_size(settings, algorithm, parameters, is_checked);
  };
  int enough = steps;
  std::optional<double> step = step_size_with(steps, checks);
  while (!step && enough < kMostTried) step = step_size_with(enough += 1 + enough / 2, checks);
  const bool follows_loss =
      parameters.follows_loss || parameters.matrix.graph.nodes() < settings.topology.nodes;
  parameters.step_doubt.clear();
  if (step && (enough == steps || settings.mixing.steps == 0 || follows_loss ||
               settings.synchrony.late_gradients())) {
    parameters.step_size = *step;
    return;
  }
  const std::string name = in_quotes(algorithm.name);
  parameters.step_doubt = named_warning(
      "weak_mixes",
      step ? "shared.mixing.steps = " + std::to_string(steps) + ": with such weak mixes, " + name +
                 " may be unstable on this graph; use " + std::to_string(enough) + " or \"auto\""
           : "shared.algorithm.step_size = \"auto\": no step size of " + name +
                 " is known to be stable for this objective; set one, or use "
                 "shared.algorithm.kind = \"gradient_tracking\"");
  parameters.step_size = step_size_with(steps, false).value();
}

// A target for the gradient stands for a target of that size for the objective.
double tolerance_of(const Settings& settings) {
  constexpr double kOfDouble = 1e-8, kOfFloat = 1e-4, kOfBatches = 1e-2;
  if (settings.algorithm.batch > 0) return kOfBatches;
  return std::clamp(settings.stop.gradient_norm,
                    settings.precision == Precision::float32 ? kOfFloat : kOfDouble, kOfBatches);
}

FitSettings fit_settings(const Settings& settings) {
  const ObjectiveSettings& keys = settings.objective;
  const ObjectiveEntry* objective = find_objective(keys.kind);
  const bool linear = objective && objective->loss_curvature > 0;
  return {.linear = linear,
          .classifies = linear && objective->classifies,
          .l2 = keys.l2,
          .stop = settings.stop,
          .counts = linear && objective->counts,
          .survival = linear && objective->survival,
          .sandwich = keys.sandwich(),
          .may_take_sandwich = keys.errors == "auto",
          .validates = keys.validate,
          .quasi = keys.errors == "quasi",
          .confirms = confirms(settings),
          .tolerance = tolerance_of(settings),
          .loss = linear ? loss_of(*objective, keys.config.c_str()) : RowLoss::cross_entropy,
          .curvature_beside_l2 = keys.chooses_penalty() ? objective->loss_curvature : 0};
}

}  // namespace

Spectrum forced(const Settings& settings, Spectrum found) {
  const auto& mixing = settings.mixing;
  if (mixing.lambda_2) found.gap_2 = 1 - *mixing.lambda_2;
  if (mixing.lambda_n) found.lambda_n = *mixing.lambda_n;
  if (found.lambda_n > found.lambda_2() && (mixing.lambda_2 || mixing.lambda_n))
    throw SettingsError(std::string("shared.mixing.") +
                        (mixing.lambda_n ? "lambda_n" : "lambda_2") + " = " +
                        std::to_string(mixing.lambda_n ? found.lambda_n : found.lambda_2()) +
                        ": the interval [lambda_n, lambda_2] is empty, because its other end is " +
                        std::to_string(mixing.lambda_n ? found.lambda_2() : found.lambda_n));
  return found;
}

bool keeps_invariants(const RunParameters& before, const RunParameters& after) {
  constexpr double kRounding = 1e-12;
  const auto is_near = [](double a, double b) { return std::abs(a - b) <= kRounding; };
  return before.algorithm.kind == after.algorithm.kind &&
         std::ranges::equal(before.matrix.stationary, after.matrix.stationary, is_near) &&
         std::ranges::equal(before.objective_scale, after.objective_scale, is_near);
}

Tuning tune(const Settings& settings, const RunParameters& parameters, const Spectrum& interval) {
  RunParameters tuned = parameters;
  tuned.spectrum = interval;
  const int steps = settings.mixing.steps != 0 ? settings.mixing.steps
                                               : chosen_steps(settings, parameters, interval);
  plan_steps(settings, tuned, steps, true);
  return {std::move(tuned.mix), tuned.step_size, std::move(tuned.step_doubt)};
}

MixingMatrix make_matrix(const Settings& settings, const Graph& graph,
                         std::span<const double> samples) {
  const std::string& name = settings.topology.weights;
  const bool weigh =
      settings.objective.weighting == "samples" &&
      !std::all_of(samples.begin(), samples.end(), [&](double m) { return m == samples[0]; });
  if (name == "file") return matrix_from_file(settings, graph, weigh);
  if (const char* why = why_local(settings); why && name == "auto")
    return local_weights(graph, weigh ? samples : std::span<const double>(), why);
  for (const WeightRule& rule : weight_rules()) {
    if (rule.name != name) continue;
    if (weigh && rule.averages == Averages::nodes) refuse_unweighted(name);
    if (!weigh && rule.averages == Averages::samples)
      return rule.make(graph, std::vector<double>(graph.nodes(), 1.0));
    MixingMatrix matrix =
        make_mixing_matrix(name, graph, weigh ? samples : std::span<const double>());
    if (matrix.note.why.empty()) matrix.note.why = use_of_weights(settings).value_or("");
    return matrix;
  }
  throw SettingsError("shared.topology.weights = \"" + name + "\": no such weight rule");
}

Mixing make_mixing(const Settings& settings, const Graph& graph,
                   std::shared_ptr<const Schedule> schedule, std::span<const double> samples) {
  // With W weighted by samples, a node with few rows would hardly pass on what it receives.
  const bool averages_nodes = settings.mixing.robust() || settings.synchrony.parcels() ||
                              settings.synchrony.pairwise() || settings.synchrony.balances_rows() ||
                              knows_no_samples(settings.topology.weights);
  Mixing mixing;
  if (!samples.empty()) mixing.most_samples = std::ranges::max(samples);
  // Then nothing tells how many samples are behind a vector.
  if (schedule || averages_nodes) mixing.objective_scale = objective_scale(settings, samples);
  if (!schedule) {
    mixing.matrix = make_matrix(settings, graph, averages_nodes ? samples.first(0) : samples);
    return mixing;
  }
  if (const ScheduleRate rate = schedule_rate(*schedule);
      graph.nodes() > 1 && !rate.exact_after && !(rate.per_round < 1 - kRoundingGap))
    throw SettingsError(
        "shared.topology: the nodes do not agree under this schedule: its rate is " +
        shortest(rate.per_round) + " per round, and must be below 1 by more than rounding");
  const auto n = static_cast<double>(graph.nodes());
  mixing.matrix.graph = graph;
  mixing.matrix.stationary.assign(graph.nodes(), 1 / n);
  mixing.schedule = std::move(schedule);
  mixing.matrix.note.rule = "schedule";
  mixing.matrix.note.why = "the schedule defines W: ";
  mixing.matrix.note.why += to_string(nature_of(mixing));
  return mixing;
}

Constants scaled(const Constants& own, const Mixing& mixing, NodeId self) {
  Constants result = own;
  if (mixing.objective_scale.empty()) return result;
  result.smoothness *= mixing.objective_scale[self];
  result.strong_convexity *= mixing.objective_scale[self];
  result.start_value *= mixing.objective_scale[self];
  return result;
}

NodeRecord propose(const Settings& settings, const Mixing& mixing, const Constants& own,
                   NodeId self) {
  const bool gossip = settings.topology.spectrum == "gossip";
  if (gossip && mixing.schedule)
    throw SettingsError(
        "shared.topology.spectrum = \"gossip\": a changing graph has no spectrum to estimate; use "
        "\"edges\"");
  const Spectrum found = mixing.schedule
                             ? rate_of(*mixing.schedule)
                             : forced(settings, gossip ? certain_interval(mixing.matrix, self)
                                                       : spectrum(mixing.matrix));
  NodeRecord record{found.gap_2, found.lambda_n, settings.mixing.steps, scaled(own, mixing, self)};
  if (!uses_sums(settings) && !confirms(settings))
    record.constants.size = {};  // it tells something about the rows
  // The configured K suits the graph of all nodes. After a death, it may be too weak.
  int& steps = record.mixing_steps;
  const auto& modes = find_algorithm(settings.algorithm.kind)->modes;
  const bool fewer = mixing.matrix.graph.nodes() < settings.topology.nodes;
  if (steps > 0 && fewer && !gossip && modes && modes->weakest_mix < 1)
    steps = std::max(steps, chosen_steps(settings, mixing, found, modes->weakest_mix));
  // With spectrum = "gossip" K follows from the estimate, before the first mix.
  if (steps == 0) steps = gossip ? 1 : chosen_steps(settings, mixing, found);
  return record;
}

NodeRecord rounded(NodeRecord record, double relative) {
  for (double* figure : {&record.gap_2, &record.lambda_n, &record.constants.smoothness,
                         &record.constants.strong_convexity, &record.constants.global_smoothness,
                         &record.constants.global_strong_convexity})
    *figure *= 1 + relative;
  return record;
}

RunParameters agree(const Settings& settings, Mixing mixing, std::span<const NodeRecord> records) {
  RunParameters parameters;
  static_cast<Mixing&>(parameters) = std::move(mixing);
  parameters.spectrum.method = "agreed";
  parameters.spectrum.gap_2 = records[0].gap_2;
  parameters.spectrum.lambda_n = records[0].lambda_n;
  parameters.constants = records[0].constants;
  int steps = 1;
  for (const NodeRecord& record : records) {
    parameters.spectrum.gap_2 = std::min(parameters.spectrum.gap_2, record.gap_2);
    parameters.spectrum.lambda_n = std::min(parameters.spectrum.lambda_n, record.lambda_n);
    steps = std::max(steps, record.mixing_steps);
    Constants& c = parameters.constants;
    c.smoothness = std::max(c.smoothness, record.constants.smoothness);
    c.strong_convexity = std::min(c.strong_convexity, record.constants.strong_convexity);
    c.global_smoothness = std::max(c.global_smoothness, record.constants.global_smoothness);
    c.global_strong_convexity =
        std::min(c.global_strong_convexity, record.constants.global_strong_convexity);
    c.start_value = std::max(c.start_value, record.constants.start_value);
    c.has_test_rows |= record.constants.has_test_rows;
    const ProblemSize& size = record.constants.size;
    c.size = {std::max(c.size.dimension, size.dimension),
              std::max(c.size.gradient_work, size.gradient_work),
              std::max(c.size.hessian_work, size.hessian_work), c.size.sparse && size.sparse,
              c.size.lost_digits || size.lost_digits};
  }
  const AlgorithmEntry& algorithm = require_runnable(settings, parameters);
  parameters.algorithm = {settings.algorithm.kind, settings.algorithm.why};
  parameters.diameter = diameter_bounds(parameters.matrix.graph, kDiameterWork).upper;
  static_cast<LocalWork&>(parameters) = local_work(settings, parameters.matrix.graph.nodes());
  parameters.fit = fit_settings(settings);
  parameters.fit.scores = parameters.constants.has_test_rows && may_score(settings);
  if (algorithm.uses_sums()) {
    plan_sums(settings, parameters);
    parameters.step_size = algorithm.step_size(parameters);
    return parameters;
  }
  if (parameters.fit.confirms || settings.objective.chooses_penalty()) {
    plan_check(settings, parameters);
  } else if (parameters.fit.scores) {
    const std::optional<MixPlan> plan = plain_sum_plan(parameters);
    parameters.fit.scores = plan.has_value();
    parameters.sums = plan.value_or(MixPlan());
  }
  if (algorithm.ends_by_itself && parameters.schedule)
    parameters.tracking_rounds = rounds_for_tracking(*parameters.schedule);
  choose_tracked_method(settings, parameters, std::max(steps, parameters.tracking_rounds));
  parameters.codec = make_codec(settings.compression, settings.seed);
  if (settings.stop.gradient_norm > 0 && !algorithm.ends_by_itself &&
      !std::isfinite(parameters.constants.smoothness))
    throw SettingsError(
        "shared.stop.gradient_norm: its bound needs a finite smoothness, and the objective states "
        "none; use shared.stop.steps or seconds");
  limit_momentum(settings, records, parameters.constants);
  parameters.has_automatic_step = settings.algorithm.step_size == 0;
  parameters.has_privacy_noise = settings.privacy.on();
  parameters.has_coded_tracker = parameters.codec && !algorithm.tracks_gradient.empty();
  parameters.curvature_ratio = curvature_ratio(settings, records, parameters.constants);
  // With spectrum = "gossip", tune() replaces the mix and the step size before the first step.
  // Until then, the interval is only a bound, and may be too wide for any step.
  const bool is_tuned_later = settings.topology.spectrum == "gossip";
  plan_steps(settings, parameters, steps, !is_tuned_later);
  if (is_tuned_later && parameters.step_size <= 0)
    parameters.step_size = 1 / parameters.constants.smoothness;
  parameters.late_step_factor = late_step_factor(settings, algorithm, parameters.matrix.graph);
  if (!(parameters.step_size > 0) || !std::isfinite(parameters.step_size))
    throw SettingsError(
        "shared.algorithm.step_size = \"auto\" needs a finite smoothness above 0, and the "
        "objective states none; set a number, or shared.optimizer.kind = \"adam\"");
  return parameters;
}

}  // namespace starling::execution
