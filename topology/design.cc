// More links save gossip steps, and make each step longer. The period of a step is a maximum over
// nodes and links, so it falls only if many of them change at once, and a search that moves single
// links gets stuck. This search therefore sets the period first:
//
//   1. It draws a limit for the period, and adds links while they fit. The next link is the one
//      with the largest effective resistance between its ends, so it bridges a bottleneck.
//   2. It keeps the best graph for each narrow range of periods. A new graph mostly begins as a
//      good one of these, without the links of a few nodes.
//
// Under the fastest weights, a link more never costs a step. So the best graph is among those to
// which no link can be added. These weights are expensive, so a first stage uses a formula instead.
// The number of steps counts with its fraction in the search, and as a whole number in the result.
#include "topology/design.h"

#include <algorithm>
#include <array>
#include <bitset>
#include <cmath>
#include <map>
#include <set>

#include "topology/dense.h"
#include "topology/link_table.h"
#include "topology/random.h"
#include "topology/weights/fastest.h"
#include "topology/weights/rules.h"

namespace starling::topology {
namespace {

// A graph that grows while the period of its gossip steps stays within a limit. It follows
// gossip_time(), for one node per machine, except that a link on a shared line does not slow down
// the earlier ones there.
class GrowingGraph {
 public:
  GrowingGraph(const DesignProblem& problem, double limit_s, std::size_t most_degree)
      : p_(problem),
        limit_s_(limit_s),
        most_degree_(most_degree),
        nodes_(problem.links.nodes),
        wires_(problem.links, problem.machines, problem.load) {}

  // Returns whether the link fits.
  bool add(Edge link) {
    if (!has_room(link)) return false;
    const std::array<Node, 2> before{nodes_[link.u], nodes_[link.v]};
    bool fits = true;
    for (const auto [i, j] : {link, Edge{link.v, link.u}}) {
      nodes_[i].neighbors.push_back(j);
      nodes_[i].wire_s = wire_s_with({i, j});
      nodes_[i].busy_s = busy_s(nodes_[i].neighbors.size(), nodes_[i].wire_s);
    }
    for (const NodeId i : {link.u, link.v})
      for (const NodeId j : nodes_[i].neighbors)
        fits = fits && link_period(p_.links, p_.load, {i, j},
                                   nodes_[i].busy_s + nodes_[j].busy_s) <= limit_s_;
    if (fits) links_.push_back(link), wires_.add(link);
    if (!fits) nodes_[link.u] = before[0], nodes_[link.v] = before[1];
    return fits;
  }

  // False if one of its ends would have too many links, or be busy for too long.
  bool has_room(Edge link) {
    return std::ranges::all_of(std::array{link, Edge{link.v, link.u}}, [&](Edge way) {
      const Node& node = nodes_[way.u];
      return node.neighbors.size() < most_degree_ &&
             busy_s(node.neighbors.size() + 1, wire_s_with(way)) <= limit_s_;
    });
  }

  const std::vector<Edge>& links() const { return links_; }

 private:
  struct Node {
    std::vector<NodeId> neighbors;
    double wire_s = 0, busy_s = 0;
  };
  double wire_s_with(Edge way) {
    return std::max(nodes_[way.u].wire_s, wires_.seconds(way.u, way.v, false));
  }
  double busy_s(std::size_t degree, double wire_s) const {
    return busy_time(p_.load, node_work(p_.machines, p_.load, degree), wire_s);
  }

  const DesignProblem& p_;
  const double limit_s_;
  const std::size_t most_degree_;
  std::vector<Node> nodes_;
  WireLoads wires_;
  std::vector<Edge> links_;
};

// w_ij = 1 / (2 + common neighbors): a clique averages in one step, and the links between cliques
// keep a large weight, which metropolis would take from them. Only the ratios of the weights count.
MixingMatrix weights_by_triangles(const Graph& graph) {
  std::vector<std::bitset<kMostTableNodes>> rows(graph.nodes());
  for (const auto [u, v] : graph.edge_list()) rows[u][v] = rows[v][u] = true;
  return assemble(graph, [&](NodeId i, NodeId j) {
    return 1 / (2 + static_cast<double>((rows[i] & rows[j]).count()));
  });
}

// Scales the weights so that one step contracts most. Returns the Chebyshev steps, with a fraction.
double scale_and_count_steps(MixingMatrix& matrix, double contraction) {
  const NodeId n = matrix.graph.nodes();
  DenseMatrix laplacian = DenseMatrix::Zero(n, n);
  for (NodeId i = 0; i < n; ++i) {
    laplacian(i, i) = 1 - matrix.diagonal[i];
    for (std::size_t k = 0; k < matrix.row(i).size(); ++k)
      laplacian(i, matrix.graph.neighbors(i)[k]) = -matrix.row(i)[k];
  }
  const Column values = symmetric_eigenvalues(laplacian);
  const double low = values[1], high = values[n - 1];
  for (double& weight : matrix.weights) weight *= 2 / (low + high);
  fill_diagonal(matrix);
  const double xi = (high + low) / std::max(high - low, 1e-12);
  return std::max(1.0, std::acosh(1 / contraction) / std::acosh(xi));
}

class GraphSearch {
 public:
  explicit GraphSearch(const DesignProblem& problem)
      : p_(problem), usable_(usable_links(problem.links)), draw_(problem.seed, Purpose::graph) {
    require_connected(usable_);
    unavoidable_ = cut_nodes(usable_);
  }

  Designs run(std::span<const Graph> starts) {
    offer(usable_);
    for (const Graph& start : starts) offer(start);
    while (work_ < kStageWork / 4) offer(grown({}, any_limit()));
    improve();
    begin_second_stage();
    improve();
    return {goals_[kSturdy].best, goals_[kFastest].best};
  }

 private:
  // A unit of work is about a nanosecond.
  static constexpr double kStageWork = 1.5e9;
  static constexpr int kMostFailures = 1500;        // in a row: no graph has been kept
  static constexpr std::size_t kMostWeighed = 450;  // links, for the fastest weights
  static constexpr double kRange = 0.02;            // relative width of a range of periods
  static constexpr double kUsualGain = 0.85, kLargestGain = 0.6;  // in steps, by these weights
  static constexpr double kLinksCost = 0.01;  // of the time: among equals, fewer links win
  static constexpr std::size_t kSturdy = 0, kFastest = 1;

  struct Kept {
    Graph graph;
    double period_s = 0, steps = HUGE_VAL;
  };
  struct Goal {
    std::map<long, Kept> kept;  // by range
    MixingMatrix best;
    double best_s = HUGE_VAL;
  };

  // Returns whether the search keeps the graph.
  bool offer(const Graph& graph) {
    const double period_s = gossip_time(graph, p_.links, p_.machines, p_.load).period;
    const auto n = static_cast<double>(graph.nodes()), m = static_cast<double>(graph.edges());
    if (!std::isfinite(period_s) || !connected(graph) || !seen_.insert(graph.edge_list()).second)
      return false;
    const bool weighs = is_second_stage_ && graph.edges() <= kMostWeighed;
    work_ += n * n * (n + 50) + 200 * m + (weighs ? 4 * m * m * m + 2e3 * (m * m + n * n) : 0);
    MixingMatrix matrix = weighs ? fdla(graph) : weights_by_triangles(graph);
    const double steps = scale_and_count_steps(matrix, p_.contraction);
    const double share = m / static_cast<double>(usable_.edges());
    const double cost = std::ceil(steps) * period_s * (1 + kLinksCost * share);
    const long range = std::lround(std::log(period_s) / kRange);
    bool is_kept = false;
    for (Goal& goal : goals_) {
      const auto rival = goal.kept.find(range);
      const bool keeps = rival == goal.kept.end() || steps < rival->second.steps;
      if (!keeps && cost >= goal.best_s) continue;
      if (&goal == &goals_[kSturdy] && cut_nodes(graph) != unavoidable_) continue;
      if (keeps) goal.kept[range] = {graph, period_s, steps};
      if (cost < goal.best_s) goal.best = matrix, goal.best_s = cost;
      is_kept = true;
    }
    return is_kept;
  }

  // Up to the longest period that could still win with two steps.
  double any_limit() {
    constexpr double kMostSteps = 40;
    return goals_[draw_.below(goals_.size())].best_s / 2 *
           std::pow(2 / std::max<double>(kMostSteps, p_.links.nodes), draw_.uniform());
  }

  // Takes those of these links that fit, and then as many others as possible.
  Graph grown(const std::vector<Edge>& first, double limit_s) {
    constexpr double kLeak = 1e-3;  // to the ground, so that separate parts have a resistance
    constexpr double kNoise = 0.3, kMostThrift = 0.6, kSparseShare = 0.2;
    const NodeId n = p_.links.nodes;
    const double most_degree =
        draw_.uniform() < kSparseShare ? 2 * std::pow(n / 2.0, draw_.uniform()) : n;
    GrowingGraph graph(p_, limit_s, static_cast<std::size_t>(most_degree) + 1);
    DenseMatrix laplacian = kLeak * DenseMatrix::Identity(n, n);
    for (const auto [u, v] : first)
      if (graph.add({u, v}))
        ++laplacian(u, u), ++laplacian(v, v), laplacian(u, v) = laplacian(v, u) = -1;
    DenseMatrix inverse = positive_inverse(laplacian).value();
    const double thrift = kMostThrift * draw_.uniform();  // how much a link's cost counts
    std::vector<std::pair<Edge, double>> others;
    for (const Edge link : usable_.edge_list())
      if (laplacian(link.u, link.v) == 0 && graph.has_room(link))
        others.emplace_back(link, std::pow(p_.links.bandwidth_of(link.u, link.v), thrift) *
                                      (1 + kNoise * draw_.uniform()));
    const auto resistance = [&](Edge e) {
      return inverse(e.u, e.u) + inverse(e.v, e.v) - 2 * inverse(e.u, e.v);
    };
    work_ += 1.0 * n * n * (n + 50) + 200.0 * static_cast<double>(first.size()) + 1e4;
    while (!others.empty()) {
      const auto next = std::ranges::max_element(
          others, {}, [&](const auto& other) { return resistance(other.first) * other.second; });
      const Edge link = next->first;
      others.erase(next);
      work_ += 10.0 * static_cast<double>(others.size()) + 200;
      if (!graph.add(link)) continue;
      const Column change = inverse.col(link.u) - inverse.col(link.v);  // Sherman and Morrison
      inverse.noalias() -= change * (change / (1 + resistance(link))).transpose();
      std::erase_if(others, [&](const auto& other) {
        const auto [u, v] = other.first;
        return (u == link.u || u == link.v || v == link.u || v == link.v) &&
               !graph.has_room({u, v});
      });
      work_ += 0.5 * n * n;
    }
    return Graph::from_edges(n, graph.links());
  }

  // The fastest of a few graphs of one goal.
  const Kept& any_parent() {
    constexpr int kDrawn = 8;
    const std::map<long, Kept>& kept = goals_[draw_.below(goals_.size())].kept;
    const Kept* best = nullptr;
    for (int k = 0; k < kDrawn; ++k) {
      const Kept& one =
          std::next(kept.begin(), static_cast<long>(draw_.below(kept.size())))->second;
      if (!best || one.steps * one.period_s < best->steps * best->period_s) best = &one;
    }
    return *best;
  }

  void improve() {
    constexpr double kFreshShare = 0.1, kLimitSpread = 0.15;
    for (int failures = 0; work_ < kStageWork && failures < kMostFailures;) {
      const Kept& parent = any_parent();
      std::vector<Edge> links = parent.graph.edge_list();
      shuffle(links, draw_);
      for (auto k = 1 + draw_.below(4); k > 0; --k) {
        const auto node = draw_.below(p_.links.nodes);
        std::erase_if(links, [&](Edge link) { return link.u == node || link.v == node; });
      }
      const double factor =
          draw_.below(2) ? 1 + kRange / 2 : std::exp(kLimitSpread * draw_.normal());
      const Graph next = draw_.uniform() < kFreshShare ? grown({}, any_limit())
                                                       : grown(links, factor * parent.period_s);
      failures = offer(next) ? 0 : failures + 1;
    }
  }

  // Gives the fastest weights to the graphs that may win with them, the most promising first.
  void begin_second_stage() {
    is_second_stage_ = true;
    work_ = 0;
    seen_.clear();
    for (Goal& goal : goals_) {
      std::multimap<double, Kept> promising;
      for (const auto& [range, kept] : goal.kept)
        promising.emplace(std::ceil(kUsualGain * kept.steps) * kept.period_s, kept);
      const double most_work = &goal == &goals_[kSturdy] ? kStageWork * 2 / 3 : kStageWork;
      for (const auto& [seconds, kept] : promising)
        if (work_ < most_work && std::ceil(kLargestGain * kept.steps) * kept.period_s < goal.best_s)
          offer(kept.graph);
    }
  }

  const DesignProblem& p_;
  const Graph usable_;
  std::vector<NodeId> unavoidable_;  // cut nodes
  RandomStream draw_;
  std::array<Goal, 2> goals_;
  std::set<std::vector<Edge>> seen_;  // in this stage
  double work_ = 0;                   // of this stage
  bool is_second_stage_ = false;
};

}  // namespace

Designs design_graphs(const DesignProblem& problem, std::span<const Graph> starts) {
  return GraphSearch(problem).run(starts);
}

std::vector<NodeId> cut_nodes(const Graph& graph) {
  std::vector<NodeId> cuts;
  for (NodeId dead = 0; graph.nodes() > 2 && dead < graph.nodes(); ++dead) {
    std::vector<NodeId> reached{dead, dead == 0 ? 1u : 0u};
    std::vector<char> is_reached(graph.nodes());
    is_reached[reached[0]] = is_reached[reached[1]] = 1;
    for (std::size_t k = 1; k < reached.size() && reached.size() < graph.nodes(); ++k)
      for (const NodeId next : graph.neighbors(reached[k]))
        if (!std::exchange(is_reached[next], 1)) reached.push_back(next);
    if (reached.size() < graph.nodes()) cuts.push_back(dead);
  }
  return cuts;
}

}  // namespace starling::topology
