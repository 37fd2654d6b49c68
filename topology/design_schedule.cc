// A round of a schedule takes as long as its slowest link. So a schedule is fast if its slow links
// share a few rounds, and the other rounds stay within the regions. The search swaps the places of
// two nodes at a time. It reduces the sum of the rounds' Euclidean norms instead of their maxima:
// that sum also falls when one slow link moves to a round that has many.
#include <algorithm>
#include <cmath>

#include "topology/design.h"
#include "topology/link_table.h"
#include "topology/random.h"
#include "topology/schedules/schedules.h"

namespace starling::topology {
namespace {

struct PlacementCost {
  double seconds = 0, norms = 0;
};

// node_at   the node that takes each place in the rounds
PlacementCost placement_cost(const DesignProblem& p, const std::vector<std::vector<Edge>>& rounds,
                             const std::vector<NodeId>& node_at) {
  constexpr double kNever_s = 1e9;  // a link that cannot connect
  PlacementCost cost;
  std::vector<double> wire_s;
  for (const std::vector<Edge>& links : rounds) {
    wire_s.assign(node_at.size(), 0);
    WireLoads wires(p.links, p.machines, p.load);
    for (const auto [u, v] : links) wires.add({node_at[u], node_at[v]});
    for (const auto [u, v] : links) {
      wire_s[u] = std::max(wire_s[u], wires.seconds(node_at[u], node_at[v]));
      wire_s[v] = std::max(wire_s[v], wires.seconds(node_at[v], node_at[u]));
    }
    double longest_s = 0, squares = 0;
    for (const auto [u, v] : links) {
      const double trip_s =
          link_period(p.links, p.load, {node_at[u], node_at[v]}, wire_s[u] + wire_s[v]);
      const double seconds = std::min(kNever_s, std::max({wire_s[u], wire_s[v], trip_s}));
      longest_s = std::max(longest_s, seconds);
      squares += seconds * seconds;
    }
    cost.seconds += longest_s;
    cost.norms += std::sqrt(squares);
  }
  return cost;
}

std::vector<NodeId> best_places(const DesignProblem& p,
                                const std::vector<std::vector<Edge>>& rounds) {
  constexpr int kStarts = 8, kSwaps = 3000;
  const NodeId n = p.links.nodes;
  RandomStream draw(p.seed, Purpose::schedule);
  auto regions = regions_of(p.links);
  std::vector<NodeId> best;
  double best_s = HUGE_VAL;
  for (int start = 0; start < kStarts; ++start) {
    // The regions one after the other, or dealt out like cards.
    std::vector<NodeId> places;
    shuffle(regions, draw);
    for (const auto& region : regions) places.insert(places.end(), region.begin(), region.end());
    if (start % 2 == 1) {
      places.clear();
      for (NodeId k = 0; k < n; ++k)
        for (const auto& region : regions)
          if (k < region.size()) places.push_back(region[k]);
    }
    double norms = HUGE_VAL;
    for (int swap = 0; swap < kSwaps; ++swap) {
      std::vector<NodeId> next = places;
      const auto one = draw.below(n), other = draw.below(n);
      if (swap > 0) std::swap(next[one], next[other]);
      const PlacementCost cost = placement_cost(p, rounds, next);
      if (cost.seconds < best_s) best = next, best_s = cost.seconds;
      if (cost.norms <= norms) places = std::move(next), norms = cost.norms;
    }
  }
  return best;
}

}  // namespace

std::unique_ptr<Schedule> design_schedule(const DesignProblem& problem, const Schedule& pattern) {
  std::vector<DirectedMatrix> rounds;
  std::vector<std::vector<Edge>> links;
  for (std::uint64_t t = 0; t < pattern.period().value(); ++t)
    links.push_back(rounds.emplace_back(pattern.round(t)).graph.links().edge_list());
  const std::vector<NodeId> node_at = best_places(problem, links);
  for (DirectedMatrix& round : rounds) {
    WeightedArcs arcs(pattern.nodes());
    for (NodeId to = 0; to < pattern.nodes(); ++to)
      for (std::size_t k = 0; k < round.row(to).size(); ++k)
        arcs.arc(node_at[round.graph.sources(to)[k]], node_at[to], round.row(to)[k]);
    round = arcs.matrix();
  }
  return listed_schedule(std::move(rounds));
}

}  // namespace starling::topology
