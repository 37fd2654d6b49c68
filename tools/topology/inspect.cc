#include <algorithm>
#include <cmath>
#include <optional>

#include "tools/plan/sums.h"
#include "tools/topology/commands.h"
#include "topology/directed_matrix.h"
#include "topology/schedules/one_way.h"
#include "topology/spectrum.h"
#include "topology/spectrum/closed_form.h"
#include "topology/weights/rules.h"

namespace starling::tools {
namespace {

using Json = nlohmann::ordered_json;

constexpr double kDiameterWork = 3e7;  // visited edges: a second or two
constexpr double kRoundingGap = 1e-12;
constexpr NodeId kLaplacianNodes = 10'000;
constexpr std::uint64_t kRandomRounds = 8;  // that are examined in a random schedule
constexpr std::uint64_t kArcsMax = 400'000'000;
constexpr const char* kNoChebyshev =
    "refused: the matrices change from round to round and no polynomial bound holds, so it may "
    "amplify; mix plainly, or use a schedule that is exact, as base_graph";

template <class Steps>
Json steps_or_null(Steps steps) {
  try {
    return steps();
  } catch (const GraphError&) {
    return nullptr;
  }
}

template <class Value>
Json or_null(const std::optional<Value>& value) {
  return value ? Json(*value) : Json(nullptr);
}

// The least and the largest degree(i).
template <class Degree>
std::pair<std::size_t, std::size_t> degree_range(NodeId nodes, Degree degree) {
  std::size_t least = degree(0), most = least;
  for (NodeId i = 1; i < nodes; ++i) {
    least = std::min(least, degree(i));
    most = std::max(most, degree(i));
  }
  return {least, most};
}

// Planning a sum runs the rounds, so larger schedules go without.
Json schedule_sums(const Schedule& schedule) {
  constexpr NodeId kMostNodes = 256;
  if (schedule.nodes() > kMostNodes) return nullptr;
  Mixing mixing;
  mixing.matrix.graph = schedule.links();
  mixing.schedule = {std::shared_ptr<void>(), &schedule};
  return sum_routes_json(mixing);
}

Json checked_rounds(const Schedule& schedule, double target) {
  const Agreement found = rounds_to_agree(schedule, target);
  return found.checked ? Json(static_cast<std::uint64_t>(found.rounds)) : Json(nullptr);
}

// The largest number of sources or targets of a node in one round.
std::size_t round_degree_max(const Schedule& schedule) {
  std::size_t most = 0;
  std::uint64_t seen = 0;
  const std::uint64_t rounds = schedule.period().value_or(kRandomRounds);
  for (std::uint64_t t = 0; t < rounds && seen < kArcsMax; ++t) {
    const Digraph graph = schedule.round(t).graph;
    seen += graph.nodes() + graph.arcs();
    for (NodeId i = 0; i < graph.nodes(); ++i)
      most = std::max({most, graph.sources(i).size(), graph.targets(i).size()});
  }
  return most;
}

}  // namespace

Json inspect(const MixingMatrix& matrix, const std::string& weights) {
  const Graph& graph = matrix.graph;
  const NodeId n = graph.nodes();
  const Spectrum found = spectrum(matrix);  // throws for a disconnected graph
  const auto [least, most] = degree_range(n, [&](NodeId i) { return graph.degree(i); });
  Json report;
  report["nodes"] = n;
  report["edges"] = graph.edges();
  report["degree_min"] = least;
  report["degree_max"] = most;
  report["connected"] = true;
  const DiameterBounds bounds = diameter_bounds(graph, kDiameterWork);
  report["diameter"] = bounds.exact() ? Json(bounds.lower) : Json(nullptr);
  if (!bounds.exact()) report["diameter_bounds"] = {bounds.lower, bounds.upper};
  report["weights"] = weights;
  if (matrix.note.rule != weights && !matrix.note.rule.empty())
    report["weights_rule"] = matrix.note.rule;
  if (!matrix.note.why.empty()) report["weights_why"] = matrix.note.why;
  if (matrix.note.iterations > 0) report["weights_iterations"] = matrix.note.iterations;
  report["lambda_2"] = found.lambda_2();
  report["lambda_n"] = found.lambda_n;
  report["slem"] = found.slem();
  report["spectral_gap"] = found.gap();
  report["gap_2"] = found.gap_2;
  report["chi"] = (1 - found.lambda_n) / found.gap_2;
  const bool bounded = matrix.note.slem_at_least > 0 || (found.slem() < 1e-9 && n > 1);
  report["slem_at_least"] = bounded ? Json(matrix.note.slem_at_least) : Json(nullptr);
  report["effective_neighbors"] = effective_neighbors(matrix);
  // A single node needs no mixing.
  const auto steps = [n](auto count) { return n == 1 ? Json(0) : steps_or_null(count); };
  report["mixing_steps"] = steps([&] { return chebyshev_steps(found, kMixContraction); });
  report["steps_to_1e-6"] = {{"plain", steps([&] { return plain_steps(found, 1e-6); })},
                             {"chebyshev", steps([&] { return chebyshev_steps(found, 1e-6); })}};
  report["exact_sum"] = sum_routes_json(matrix);
  if (n > 1 && (n <= kLaplacianNodes || laplacian_closed_form(graph))) {
    const LaplacianSpectrum laplacian = laplacian_spectrum(graph);
    report["laplacian"] = {{"l_2", laplacian.l_2}, {"l_n", laplacian.l_n}};
  } else {
    report["laplacian"] = nullptr;
  }
  report["method"] = found.method;
  report["residual_2"] = found.residual_2;
  report["residual_n"] = found.residual_n;
  return report;
}

Json inspect(const DirectedMatrix& matrix, const std::string& weights) {
  const Digraph& graph = matrix.graph;
  const DirectedSpectrum found = directed_spectrum(matrix);  // throws unless strongly connected
  const auto in = degree_range(graph.nodes(), [&](NodeId i) { return graph.sources(i).size(); });
  const auto out = degree_range(graph.nodes(), [&](NodeId i) { return graph.targets(i).size(); });
  const auto [least, most] = std::minmax_element(found.perron.begin(), found.perron.end());
  Json report;
  report["nodes"] = graph.nodes();
  report["arcs"] = graph.arcs();
  report["directed"] = true;
  report["in_degree_min"] = in.first;
  report["in_degree_max"] = in.second;
  report["out_degree_min"] = out.first;
  report["out_degree_max"] = out.second;
  report["balanced"] = !unbalanced_node(graph);
  report["strongly_connected"] = true;
  report["weights"] = weights;
  report["sums_to_one"] = to_string(found.sums);
  report["slem"] = found.slem();
  report["spectral_gap"] = found.gap;
  report["norm"] = or_null(found.norm);
  report["perron"] = {{"min", *least}, {"max", *most}};
  const StaticSchedule schedule(matrix);
  report["mixing_steps"] = checked_rounds(schedule, kMixContraction);
  report["steps_to_1e-6"] = {{"plain", checked_rounds(schedule, 1e-6)}};
  report["exact_sum"] = schedule_sums(schedule);
  report["method"] = found.method;
  report["residual"] = found.residual;
  return report;
}

Json inspect(const Schedule& schedule, const std::string& name) {
  ScheduleRate rate;
  bool converged = true;
  try {
    rate = schedule_rate(schedule);
  } catch (const GraphError&) {
    converged = false;
  }
  Json steps = or_null(rate.exact_after);
  if (converged && !rate.exact_after && rate.per_round < 1 - kRoundingGap) {
    const std::uint64_t period = schedule.period().value_or(1);  // the rate holds for whole periods
    const double periods = std::log(1e-6) / std::log(rate.per_round) / static_cast<double>(period);
    steps = period * static_cast<std::uint64_t>(std::max(1.0, std::ceil(periods)));
  }
  const std::uint64_t n = schedule.nodes(), links = schedule.link_count();
  Json report;
  report["schedule"] = name;
  report["nodes"] = n;
  report["symmetric"] = schedule.symmetric();
  report["period"] = or_null(schedule.period());
  report["exact_after"] = or_null(rate.exact_after);
  report["exact_from_any"] = or_null(rate.exact_from_any);
  report["rate"] = converged ? Json(rate.per_round) : Json(nullptr);
  report["steps_to_1e-6"] = {{"plain", steps}, {"chebyshev", nullptr}};
  report["exact_sum"] = converged ? schedule_sums(schedule) : Json(nullptr);
  report["degree_round_max"] = round_degree_max(schedule);
  report["links"] = links;
  report["connected"] = links == n * (n - 1) / 2 || connected(schedule.links());
  report["chebyshev"] = kNoChebyshev;
  return report;
}

}  // namespace starling::tools
