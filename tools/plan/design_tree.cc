// A relay adds up along a tree. If each site adds its own vectors first, only one of them crosses
// its line in each direction. So the search starts from such trees, and moves branches and nodes.
//
// A tree falls apart when an inner node dies, and needs spare links. But a run finds its tree by
// itself, as the shortest paths from the center of the graph, and a spare link may become one of
// them. So each is tried with the tree that the run would then take.
#include "tools/plan/design_tree.h"

#include <algorithm>
#include <numeric>

#include "consensus/mixing/relay.h"
#include "topology/design.h"
#include "topology/link_table.h"
#include "topology/random.h"
#include "topology/weights/rules.h"

namespace starling::tools {
namespace {

using Edges = std::vector<Edge>;

class TreeSearch {
 public:
  TreeSearch(const Links& links, const StepLoad& load, std::uint64_t seed)
      : links_(links),
        load_(load),
        n_(links.nodes),
        usable_(usable_links(links)),
        unavoidable_(cut_nodes(usable_)),
        sites_(near_groups(links)),
        draw_(seed, Purpose::graph) {
    for (const Line& line : links.lines)
      if (line.members.count() > 1) sites_.push_back(line.members);
    std::ranges::stable_sort(sites_, {}, &NodeSet::count);
  }

  Graph run(bool is_sturdy) {
    Timed best{usable_.edge_list()};
    for (int start = 0; start < kMostStarts && work_ < kWork; ++start) {
      Timed one = timed(by_sites());
      for (int other = 0; other < kFirstTrees; ++other) keep_faster(one, timed(by_sites()));
      // Without moves, a tree stays flat. That leaves more room for spare links.
      const double until = work_ + (start % 2) * kWork / kLeastStarts;
      for (NodeId k = 0; k < kMovesPerNode * n_ && work_ < until; ++k)
        keep_faster(one, timed(moved(one.edges)));
      if (is_sturdy) add_spare_links(one);
      if (one.seconds < best.seconds) best = std::move(one);
    }
    return graph_of(best.edges);
  }

 private:
  static constexpr double kWork = 4e6;  // nodes in a round of a piece; about a microsecond each
  static constexpr int kLeastStarts = 4, kMostStarts = 40, kFirstTrees = 8, kSpareTrials = 12;
  static constexpr NodeId kMovesPerNode = 40;
  static constexpr double kDepthCost = 0.01;  // of the time: among equals, fewer rounds win

  struct Timed {
    Edges edges;
    double seconds = HUGE_VAL;
  };

  Graph graph_of(const Edges& edges) const { return Graph::from_edges(n_, edges); }
  NodeId any_node() { return static_cast<NodeId>(draw_.below(n_)); }
  static void keep_faster(Timed& best, Timed other) {
    if (other.seconds <= best.seconds) best = std::move(other);
  }

  Timed timed(Edges edges) {
    if (!std::ranges::all_of(edges, [&](Edge e) { return links_.connects(e.u, e.v); })) return {};
    const Mixing mixing = make_mixing_matrix("metropolis", graph_of(edges));
    const MixPlan plan = relay_mix(mixing.matrix, Relay(mixing.matrix).rounds());
    work_ += n_ * (plan.steps() + n_ / 32.0) * std::min(load_.pieces, 8.0);
    const double seconds = step_seconds(links_, mixing, plan, load_);
    return {std::move(edges), seconds * (1 + kDepthCost * plan.steps())};
  }

  // In each site, from the smallest to the whole cluster, the hubs so far join one of them.
  Edges by_sites() {
    std::vector<NodeId> order(n_), part(n_);
    std::iota(order.begin(), order.end(), 0);
    std::iota(part.begin(), part.end(), 0);  // by its hub
    shuffle(order, draw_);
    Edges edges;
    const auto join = [&](NodeId hub, NodeId i) {
      if (part[hub] == part[i] || !links_.connects(hub, i)) return;
      edges.push_back({hub, i});
      std::ranges::replace(part, NodeId{part[i]}, NodeId{part[hub]});
    };
    for (std::size_t k = 0; k <= sites_.size(); ++k) {
      std::vector<NodeId> hubs;
      for (const NodeId i : order)
        if (part[i] == i && (k == sites_.size() || sites_[k][i])) hubs.push_back(i);
      for (const NodeId i : hubs) join(hubs[0], i);
    }
    for (const NodeId hub : order)  // some pairs cannot connect
      for (const NodeId i : order) join(hub, i);
    return edges;
  }

  // Two nodes swap their places, or a branch hangs on another node.
  Edges moved(Edges edges) {
    const NodeId a = any_node(), b = any_node();
    if (draw_.below(3) == 0) {
      for (Edge& edge : edges)
        for (NodeId* end : {&edge.u, &edge.v}) *end = *end == a ? b : *end == b ? a : *end;
      return edges;
    }
    std::swap(edges[draw_.below(edges.size())], edges.back());
    const Edge cut = edges.back();
    edges.pop_back();
    const std::vector<NodeId> part = components(graph_of(edges));
    edges.push_back({a, part[a] == part[cut.u] ? cut.v : cut.u});
    return edges;
  }

  void add_spare_links(Timed& one) {
    for (const NodeId dead : cut_nodes(graph_of(one.edges)))
      while (!std::ranges::binary_search(unavoidable_, dead)) {
        Edges rest = one.edges, spares;
        std::erase_if(rest, [&](Edge e) { return e.u == dead || e.v == dead; });
        const std::vector<NodeId> part = components(graph_of(rest));
        for (const Edge e : usable_.edge_list())
          if (e.u != dead && e.v != dead && part[e.u] != part[e.v]) spares.push_back(e);
        if (spares.empty()) break;
        Timed best;
        for (int k = 0; k < kSpareTrials && best.seconds > one.seconds; ++k) {
          Edges more = one.edges;
          more.push_back(spares[draw_.below(spares.size())]);
          keep_faster(best, timed(std::move(more)));
        }
        one = std::move(best);
      }
  }

  const Links& links_;
  const StepLoad load_;
  const NodeId n_;
  const Graph usable_;
  const std::vector<NodeId> unavoidable_;  // cut nodes
  std::vector<NodeSet> sites_;
  RandomStream draw_;
  double work_ = 0;
};

}  // namespace

Graph design_tree(const Links& links, const StepLoad& load, bool is_sturdy, std::uint64_t seed) {
  return TreeSearch(links, load, seed).run(is_sturdy);
}

}  // namespace starling::tools
