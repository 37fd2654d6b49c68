#include "node/simulation/graph_requests.h"

#include <numeric>

#include "topology/files/graph_file.h"
#include "topology/random.h"

namespace starling::simulation {

namespace {

// A ring through the nodes in a random order, with unequal weights.
std::string own_graph(NodeId nodes, RandomStream& draw) {
  constexpr double kLeastWeight = 0.2, kMostWeight = 0.35;
  std::vector<NodeId> order(nodes);
  std::iota(order.begin(), order.end(), 0);
  for (NodeId k = nodes; k > 1; --k) std::swap(order[k - 1], order[draw.below(k)]);
  std::vector<Edge> edges;
  for (NodeId k = nodes > 2 ? 0 : 1; k < nodes; ++k) {
    const NodeId u = order[k], v = order[(k + 1) % nodes];
    edges.push_back({std::min(u, v), std::max(u, v)});
  }
  std::vector<double> weights(edges.size());
  for (double& w : weights) w = kLeastWeight + (kMostWeight - kLeastWeight) * draw.uniform();
  return write_edge_list(Graph::from_edges(nodes, std::move(edges)), &weights);
}

}  // namespace

std::string graph_request(const Settings& settings, std::uint64_t seed, std::size_t number) {
  constexpr std::size_t kFixedRequests = 3;
  constexpr std::string_view kOwnWeights = "file = 'own'\nweights = 'file'";
  constexpr std::string_view kGraphs[] = {"kind = 'star'",
                                          "kind = 'complete'",
                                          "kind = 'path'",
                                          "kind = 'ring'",
                                          "kind = 'ring'\nweights = 'metropolis'",
                                          "kind = 'exponential'",
                                          "kind = 'base_graph'",
                                          "kind = 'one_peer_exponential'",
                                          "kind = 'random_matching'",
                                          kOwnWeights,
                                          kOwnWeights};
  RandomStream draw(seed, Purpose::test, UINT32_MAX, static_cast<std::uint32_t>(number));
  const std::string_view graph =
      kGraphs[number <= kFixedRequests ? number - 1 : draw.below(std::size(kGraphs))];
  const MixingSettings& mixing = settings.mixing;
  return "[shared.topology]\nfrom_step = " + std::to_string(number) + "\n" + std::string(graph) +
         "\n[shared.mixing]\nacceleration = '" + mixing.acceleration +
         "'\nsteps = " + (mixing.steps > 0 ? std::to_string(mixing.steps) : "'auto'") + "\n" +
         (graph == kOwnWeights ? own_graph(settings.topology.nodes, draw) : "");
}

}  // namespace starling::simulation
