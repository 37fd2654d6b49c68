#include "tools/plan/sums.h"

#include <algorithm>
#include <set>

#include "consensus/execution/sum_method.h"

namespace starling::tools {

nlohmann::ordered_json sum_routes_json(const Mixing& mixing) {
  constexpr std::uint64_t kShort = 1000, kLong = 1'000'000;
  const std::vector<MixPlan> plans = sum_plans(mixing);
  if (plans.empty()) return nullptr;
  nlohmann::ordered_json json{{"route_1e3_values", fastest_sum(plans, kShort).sum->name()},
                              {"route_1e6_values", fastest_sum(plans, kLong).sum->name()}};
  for (const MixPlan& plan : plans)
    json[std::string(plan.sum->name())] = {
        {"steps", plan.steps()}, {"bytes_per_value", plan.sum->bytes(plan.sum->busiest_vectors)}};
  return json;
}

// A run chooses its route for the assumed link. The time is that on the links of the question.
std::vector<PlannedSum> planned_sums(const PlanQuestion& question, const PlanRanking& ranking) {
  std::vector<PlannedSum> sums;
  std::set<std::string> seen;
  for (const Prediction& prediction : ranking.best_first) {
    const PlanGraph& graph = *prediction.choice.graph;
    if (!seen.insert(graph.name).second) continue;
    Mixing mixing = make_mixing_matrix("metropolis", graph.graph);
    mixing.schedule = graph.schedule;
    AssumedLink slowest{0, INFINITY};
    for (const Edge& edge : graph.graph.edge_list())
      slowest = {std::max(slowest.latency_s, question.links.latency_of(edge.u, edge.v)),
                 std::min(slowest.bytes_per_s, question.links.bandwidth_of(edge.u, edge.v))};
    const std::vector<MixPlan> plans = sum_plans(mixing);
    for (const AlgorithmEntry& method : all_algorithms()) {
      const bool too_large = method.sums == AlgorithmEntry::Sums::hessians &&
                             question.parameters > kMostNewtonParameters;
      if (!method.uses_sums() || too_large || plans.empty()) continue;
      const SumCosts costs = predict_sums(method, {question.parameters, 0, 0}, plans);
      const SumRoute& route = *costs.plan.sum;
      sums.push_back({std::string(method.name), graph.name, std::string(route.name()), route.steps,
                      busiest_bytes(route, costs.words), sum_seconds(route, costs.words, slowest)});
    }
  }
  std::ranges::stable_sort(sums, {}, &PlannedSum::seconds);
  return sums;
}

}  // namespace starling::tools
