// random_matching on the links of a static graph, so that not all pairs need a connection.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <utility>
#include <vector>

#include "topology/graphs/graphs.h"
#include "topology/random.h"
#include "topology/schedules/schedules.h"
#include "topology/spectrum.h"

namespace starling::topology {
namespace {

// The links are divided into k matchings once, and each round draws one of them. Its W is a
// projection, so E[W^T W] = E[W], which has the weight 1 / (2 k) on every link:
//
//   rho^2 = lambda_2(E[W])
//
// Source    [BoydEtAl2006].
class LinkMatchings final : public Schedule {
 public:
  LinkMatchings(Graph graph, std::uint64_t seed) : graph_(std::move(graph)), seed_(seed) {
    std::vector<std::vector<bool>> taken;  // by matching and node
    for (const Edge& edge : graph_.edge_list()) {
      std::size_t k = 0;
      while (k < taken.size() && (taken[k][edge.u] || taken[k][edge.v])) ++k;
      if (k == taken.size()) {
        taken.emplace_back(graph_.nodes());
        matchings_.emplace_back();
      }
      taken[k][edge.u] = taken[k][edge.v] = true;
      matchings_[k].push_back(edge);
    }
    if (graph_.nodes() <= 2) return;
    const std::vector<double> weights(graph_.edges(), 0.5 / static_cast<double>(matchings_.size()));
    const double lambda_2 = spectrum(mixing_matrix_from_weights(graph_, weights)).lambda_2();
    rate_ = std::sqrt(std::max(lambda_2, 0.0));
  }

  NodeId nodes() const override { return graph_.nodes(); }
  Graph links() const override { return graph_; }
  bool symmetric() const override { return true; }

  DirectedMatrix round(std::uint64_t t) const override {
    WeightedArcs arcs(nodes());
    if (matchings_.empty()) return arcs.matrix();
    RandomStream draws(seed_, Purpose::schedule, static_cast<std::uint32_t>(t >> 32),
                       static_cast<std::uint32_t>(t));
    for (const Edge& edge : matchings_[draws.below(matchings_.size())])
      arcs.pair(edge.u, edge.v, 0.5);
    return arcs.matrix();
  }

  std::optional<ScheduleRate> known_rate() const override {
    if (nodes() <= 2) return ScheduleRate{nodes() - 1, nodes() - 1, 0};
    return ScheduleRate{{}, {}, rate_};
  }

 private:
  const Graph graph_;
  const std::uint64_t seed_;
  std::vector<std::vector<Edge>> matchings_;
  double rate_ = 0;
};

}  // namespace

std::unique_ptr<Schedule> matchings_on_links(const GraphParameters& given) {
  std::vector<Edge> edges;
  const std::vector<MixingMatrix> graphs = named_graphs("random_matching", given);
  for (const MixingMatrix& one : graphs)
    std::ranges::copy(one.graph.edge_list(), std::back_inserter(edges));
  return std::make_unique<LinkMatchings>(simple_graph(graphs[0].graph.nodes(), std::move(edges)),
                                         given.seed);
}

}  // namespace starling::topology
