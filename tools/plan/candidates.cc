#include <algorithm>
#include <cmath>
#include <initializer_list>
#include <string_view>

#include "tools/plan/plan.h"
#include "topology/text.h"

namespace starling::tools {
namespace {

bool among(std::string_view name, std::initializer_list<std::string_view> names) {
  return std::find(names.begin(), names.end(), name) != names.end();
}

std::size_t largest_degree(const Graph& graph) {
  std::size_t most = 0;
  for (NodeId i = 0; i < graph.nodes(); ++i) most = std::max(most, graph.degree(i));
  return most;
}

// "regular:4" -> kind regular, degree 4.
PlanGraph described(const std::string& name, const PlanQuestion& question) {
  PlanGraph result;
  result.name = name;
  const std::size_t colon = std::min(name.find(':'), name.size());
  result.kind = name.substr(0, colon);
  result.parameters.nodes = question.nodes;
  result.parameters.seed = question.seed;
  if (colon == name.size()) return result;
  result.parameters.degree = number_in<std::uint64_t>(name.substr(colon + 1));
  if (!result.parameters.degree)
    throw GraphError("topology '" + name + "': allowed: KIND or KIND:DEGREE, as regular:4");
  return result;
}

PlanGraph changing(PlanGraph result) {
  if (!result.schedule) result.schedule = make_schedule(result.kind, result.parameters);
  const auto period = result.schedule->period();
  if (!period || !schedule_rate(*result.schedule).exact_after)
    throw GraphError(result.name + " of " + std::to_string(result.schedule->nodes()) +
                     " nodes never averages exactly; plan needs an exact schedule");
  for (std::uint64_t t = 0; t < *period; ++t) {
    const Digraph round = result.schedule->round(t).graph;
    for (NodeId i = 0; i < round.nodes(); ++i)
      result.degree_max =
          std::max({result.degree_max, round.sources(i).size(), round.targets(i).size()});
    result.rounds.push_back({round.links(), round.arcs()});
  }
  result.graph = result.schedule->links();
  result.diameter = diameter(result.graph);
  return result;
}

PlanGraph finished(PlanGraph result) {
  if (find_schedule(result.kind)) return changing(std::move(result));
  result.graph = make_graph(result.kind, result.parameters);
  if (!connected(result.graph)) throw GraphError(result.name + " is not connected");
  result.diameter = diameter(result.graph);
  result.degree_max = largest_degree(result.graph);
  return result;
}

bool same_edges(const Graph& a, const Graph& b) {
  return a.edges() == b.edges() && a.edge_list() == b.edge_list();
}

bool same_graph(const PlanGraph& a, const PlanGraph& b) {
  return same_edges(a.graph, b.graph) &&
         std::equal(a.rounds.begin(), a.rounds.end(), b.rounds.begin(), b.rounds.end(),
                    [](const PlanGraph::Round& one, const PlanGraph::Round& other) {
                      return one.arcs == other.arcs && same_edges(one.links, other.links);
                    });
}

// The kinds that differ from each other at this size. plan_graphs() drops those that refuse it.
std::vector<std::string> sensible(NodeId n) {
  std::vector<std::string> names{"complete"};
  if (n <= 3) return names;
  names.insert(names.end(), {"ring", "star"});
  const auto root = static_cast<NodeId>(std::sqrt(static_cast<double>(n)));
  for (NodeId side = 2; side <= root; ++side)
    if (n % side == 0) {
      names.emplace_back("torus");
      break;
    }
  names.insert(names.end(),
               {"hypercube", "exponential", "regular:4", "regular:6", "paley", "base_graph:1",
                "base_graph:2", "hypercube_exchange", "one_peer_exponential"});
  return names;
}

constexpr NodeId kCompleteNodes = 2048;  // above, the edges need too much memory

}  // namespace

PlanGraph named_graph(const std::string& name, Graph graph) {
  PlanGraph result;
  result.name = name;
  result.diameter = diameter(graph);
  result.degree_max = largest_degree(graph);
  result.graph = std::move(graph);
  return result;
}

PlanGraph named_graph(const std::string& name, std::shared_ptr<const Schedule> schedule) {
  PlanGraph result;
  result.name = name;
  result.schedule = std::move(schedule);
  return changing(std::move(result));
}

std::vector<PlanGraph> plan_graphs(const PlanQuestion& question) {
  std::vector<PlanGraph> graphs;
  if (!question.topologies.empty()) {
    for (const std::string& name : question.topologies)
      graphs.push_back(finished(described(name, question)));
    return graphs;
  }
  for (const std::string& name : sensible(question.nodes)) {
    if (name == "complete" && question.nodes > kCompleteNodes) continue;
    try {
      PlanGraph next = finished(described(name, question));
      const auto twin = std::find_if(graphs.begin(), graphs.end(), [&](const PlanGraph& other) {
        return same_graph(other, next);
      });
      if (twin == graphs.end()) graphs.push_back(std::move(next));
    } catch (const GraphError&) {  // this kind does not exist for n nodes
    }
  }
  return graphs;
}

std::vector<PlanWeights> plan_weights(const PlanQuestion& question, const Graph& graph) {
  std::vector<PlanWeights> result;
  for (const std::string& name : question.weights)
    if (!find_named(weight_rules(), name))
      throw GraphError("weight rule '" + name + "'" + is_unknown(name, names_of(weight_rules())));
  for (const WeightRule& rule : weight_rules()) {
    const bool named = std::find(question.weights.begin(), question.weights.end(), rule.name) !=
                       question.weights.end();
    if (!question.weights.empty() && !named) continue;
    // These rules are formulas; all others solve an optimization problem. A lazy W only shortens
    // the harmless end of the spectrum, and the sample counts are unknown here.
    const bool formula = among(rule.name, {"metropolis", "max_degree", "best_constant"});
    if (!named &&
        (rule.averages == Averages::samples || among(rule.name, {"lazy_metropolis", "auto"}) ||
         (!formula && graph.edges() > kOptimizedEdges)))
      continue;
    const Spectrum found = spectrum(rule.make(graph, std::vector<double>(graph.nodes(), 1.0)));
    const bool twin = std::any_of(result.begin(), result.end(), [&](const PlanWeights& other) {
      return std::abs(other.spectrum.gap_2 - found.gap_2) <= 1e-6 * found.gap_2 &&
             std::abs(other.spectrum.lambda_n - found.lambda_n) <= 1e-6;
    });
    if (!twin || named) result.push_back({std::string(rule.name), found});
  }
  return result;
}

}  // namespace starling::tools
