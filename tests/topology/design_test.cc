// Designed graphs beside an exhaustive search, and beside graphs that are made by hand.
#include "topology/design.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>

#include "tests/sweeps.h"
#include "topology/generators.h"
#include "topology/random.h"
#include "topology/spectrum.h"
#include "topology/weights/fastest.h"

namespace starling::tests::design_test {
namespace {

DesignProblem problem_of(NodeId n, double bytes, const auto& delay_and_rate) {
  DesignProblem p;
  p.links = {n, std::vector<double>(std::size_t{n} * n), std::vector<double>(std::size_t{n} * n)};
  for (NodeId i = 0; i < n; ++i)
    for (NodeId j = i + 1; j < n; ++j) {
      const auto [delay_s, rate] = delay_and_rate(i, j);
      p.links.latency_s[i * n + j] = p.links.latency_s[j * n + i] = delay_s;
      p.links.bandwidth[i * n + j] = p.links.bandwidth[j * n + i] = rate;
    }
  p.load.bytes = bytes;
  p.load.messages = p.load.pieces = std::ceil(bytes / (1 << 18));
  p.load.window = 128 << 20;
  return p;
}

double period_of(const DesignProblem& p, const Graph& graph) {
  return gossip_time(graph, p.links, p.machines, p.load).period;
}

double seconds_of(const DesignProblem& p, const MixingMatrix& matrix) {
  return static_cast<double>(chebyshev_steps(spectrum(matrix), 0.05)) * period_of(p, matrix.graph);
}

// By counting the parts that are left.
std::vector<NodeId> splitters(const Graph& graph) {
  std::vector<NodeId> found;
  for (NodeId dead = 0; dead < graph.nodes(); ++dead) {
    std::vector<Edge> left = graph.edge_list();
    std::erase_if(left, [&](Edge e) { return e.u == dead || e.v == dead; });
    if (std::ranges::max(components(Graph::from_edges(graph.nodes(), left))) > 1)
      found.push_back(dead);
  }
  return found;
}

// A graph needs at least as many steps as its diameter.
double least_of_all(const DesignProblem& p, bool is_sturdy) {
  const Graph usable = usable_links(p.links);
  const std::vector<Edge> all = usable.edge_list();
  const std::vector<NodeId> unavoidable = splitters(usable);
  double least = HUGE_VAL;
  for (unsigned set = (1u << all.size()) - 1; set > 0; --set) {
    std::vector<Edge> edges;
    for (std::size_t k = 0; k < all.size(); ++k)
      if (set >> k & 1) edges.push_back(all[k]);
    const Graph graph = Graph::from_edges(p.links.nodes, edges);
    if (!connected(graph) || diameter(graph) * period_of(p, graph) >= least) continue;
    if (!is_sturdy || splitters(graph) == unavoidable)
      least = std::min(least, seconds_of(p, fdla(graph)));
  }
  return least;
}

TEST(Design, IsNearTheBestOfAllSmallGraphs) {
  for (std::uint64_t seed = 0; seed < (full_sweeps() ? 200 : 10); ++seed) {
    RandomStream draw(seed, Purpose::test);
    const auto magnitude = [&](double low, double high) {
      return low * std::pow(high / low, draw.uniform());
    };
    const auto n = static_cast<NodeId>(seed % 2 ? 6 : 2 + seed / 2 % 5);
    const DesignProblem p = problem_of(n, magnitude(1e4, 1e8), [&](NodeId i, NodeId j) {
      const double delay_s = magnitude(1e-3, 0.3), rate = magnitude(1e6, 1e9);
      return std::pair(delay_s, j > i + 1 && draw.below(6) == 0 ? 0 : rate);
    });
    const Designs found = design_graphs(p);
    EXPECT_EQ(splitters(found.sturdy.graph), splitters(usable_links(p.links))) << seed;
    EXPECT_EQ(cut_nodes(found.fastest.graph), splitters(found.fastest.graph)) << seed;
    EXPECT_LE(seconds_of(p, found.sturdy), 1.05 * least_of_all(p, true)) << seed;
    EXPECT_LE(seconds_of(p, found.fastest), 1.05 * least_of_all(p, false)) << seed;
  }
}

// Node i lies in region 7 i mod 12 / 4.
NodeId place_of(NodeId i) { return 7 * i % 12; }
DesignProblem three_regions() {
  return problem_of(12, 4e6, [](NodeId i, NodeId j) {
    return place_of(i) / 4 == place_of(j) / 4 ? std::pair(1e-3, 1e9) : std::pair(0.04, 1e7);
  });
}

TEST(Design, FindsCliquesWithOneFarLinkPerNodeAndIsReproducible) {
  const DesignProblem p = three_regions();
  const auto node_at = place_of;  // 7 x 7 = 1 mod 12
  std::vector<Edge> edges;
  for (NodeId a = 0; a < 12; ++a) {
    for (NodeId b = a + 1; b / 4 == a / 4; ++b) edges.push_back({node_at(a), node_at(b)});
    if (a % 4 >= 2) edges.push_back({node_at(a), node_at((a + 2) % 12)});
  }
  const MixingMatrix found = design_graphs(p).sturdy;
  EXPECT_LE(seconds_of(p, found), 1.01 * seconds_of(p, fdla(Graph::from_edges(12, edges))));
  EXPECT_EQ(design_graphs(p).sturdy.weights, found.weights);
}

TEST(Design, CrossesTheRegionsInOneRoundOfASchedule) {
  const DesignProblem p = three_regions();
  GraphParameters parameters;
  parameters.nodes = 12;
  parameters.degree = 2;
  const auto found = design_schedule(p, *make_schedule("base_graph", parameters));
  EXPECT_EQ(schedule_rate(*found).exact_after, 3u);
  int slow_rounds = 0;
  for (std::uint64_t t = 0; t < 3; ++t)
    slow_rounds += period_of(p, found->round(t).graph.links()) > 0.04;
  EXPECT_EQ(slow_rounds, 1);
}

}  // namespace
}  // namespace starling::tests::design_test
