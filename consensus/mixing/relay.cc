#include "consensus/mixing/relay.h"

#include <algorithm>

namespace starling::mixing {

namespace {

// The nodes from near to far, with the neighbor through which each was found and the distance.
struct Search {
  std::vector<NodeId> order, parent, distance;
  NodeId farthest() const { return distance[order.back()]; }
};

Search search_from(const Graph& graph, NodeId source) {
  const NodeId n = graph.nodes();
  Search search{{source}, std::vector<NodeId>(n, n), std::vector<NodeId>(n, 0)};
  search.parent[source] = source;
  for (std::size_t head = 0; head < search.order.size(); ++head) {
    const NodeId i = search.order[head];
    for (const NodeId j : graph.neighbors(i)) {
      if (search.parent[j] < n) continue;
      search.parent[j] = i;
      search.distance[j] = search.distance[i] + 1;
      search.order.push_back(j);
    }
  }
  return search;
}

// Searches from the center of the graph, or from a node near it. `bound` is a distance that each
// node has to some other node, so a search that reaches no farther is the best one.
Search search_from_center(const Graph& graph) {
  constexpr int kMostTrials = 8;
  std::vector<NodeId> bound(graph.nodes(), 0);
  Search best;
  for (int trial = 0; trial < kMostTrials; ++trial) {
    const auto least = std::min_element(bound.begin(), bound.end());
    if (trial > 0 && *least >= best.farthest()) break;
    Search near = search_from(graph, static_cast<NodeId>(least - bound.begin()));
    const Search far = search_from(graph, near.order.back());
    for (NodeId i = 0; i < graph.nodes(); ++i)
      bound[i] = std::max({bound[i], near.distance[i], far.distance[i]});
    if (trial == 0 || near.farthest() < best.farthest()) best = std::move(near);
  }
  return best;
}

}  // namespace

Relay::Relay(const MixingMatrix& matrix) {
  auto [order, parent, depth] = search_from_center(matrix.graph);
  depth_ = std::move(depth);
  build(matrix, order, parent);
}

Relay::Relay(const MixingMatrix& matrix, NodeId center, std::vector<std::size_t>& load) {
  auto [order, parent, depth] = search_from(matrix.graph, center);
  for (const NodeId i : std::span(order).subspan(1)) {
    for (const NodeId j : matrix.graph.neighbors(i))
      if (depth[j] < depth[i] && load[j] < load[parent[i]]) parent[i] = j;
    ++load[i];
    ++load[parent[i]];
  }
  depth_ = std::move(depth);
  build(matrix, order, parent);
}

void Relay::build(const MixingMatrix& matrix, const std::vector<NodeId>& order,
                  const std::vector<NodeId>& parent) {
  center_ = order.front();
  height_.assign(matrix.graph.nodes(), 0);
  std::vector<Arc> arcs;
  std::vector<double> mass = matrix.stationary;
  for (std::size_t k = order.size(); k-- > 1;) {  // the center has no parent
    const NodeId i = order[k];
    arcs.push_back({i, parent[i]});
    mass[parent[i]] += mass[i];
    height_[parent[i]] = std::max(height_[parent[i]], height_[i] + 1);
  }
  up_ = Digraph::from_arcs(matrix.graph.nodes(), std::move(arcs));
  for (NodeId i = 0; i < matrix.graph.nodes(); ++i)
    for (const NodeId j : up_.sources(i)) shares_.push_back(mass[j] / mass[i]);
}

std::size_t Relay::largest_degree() const {
  std::size_t most = 0;
  for (NodeId i = 0; i < up_.nodes(); ++i)
    most = std::max(most, up_.sources(i).size() + up_.targets(i).size());
  return most;
}

// On the way up, a node waits until all its children have their sums.
GossipRow Relay::row(std::uint32_t k, NodeId i) const {
  static constexpr double kWhole = 1;
  const auto children = up_.sources(i), parent = up_.targets(i);
  const NodeId top = height_[center_];
  GossipRow row;
  if (k < top) {
    if (height_[i] == k + 1) {
      row.sources = children;
      row.weights = {shares_.data() + up_.row_begin(i), children.size()};
    }
    if (!parent.empty() && height_[parent[0]] == k + 1) row.targets = parent;
  } else {
    if (depth_[i] == k - top + 1) {
      row.sources = parent;
      row.weights = {&kWhole, 1};
    }
    if (depth_[i] == k - top) row.targets = children;
  }
  return row;
}

}  // namespace starling::mixing
