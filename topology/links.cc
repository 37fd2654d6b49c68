#include "topology/links.h"

#include <algorithm>

namespace starling::topology {

std::vector<NodeId> members_of(const NodeSet& set) {
  std::vector<NodeId> members;
  for (NodeId i = 0; i < set.size(); ++i)
    if (set[i]) members.push_back(i);
  return members;
}

Graph usable_links(const Links& links) {
  std::vector<Edge> edges;
  for (NodeId i = 0; i < links.nodes; ++i)
    for (NodeId j = i + 1; j < links.nodes; ++j)
      if (links.connects(i, j)) edges.push_back({i, j});
  return Graph::from_edges(links.nodes, std::move(edges));
}

Links links_among(const Links& links, const std::vector<NodeId>& nodes) {
  Links among{static_cast<NodeId>(nodes.size()), {}, {}};
  for (const NodeId i : nodes)
    for (const NodeId j : nodes) {
      among.latency_s.push_back(links.latency_of(i, j));
      among.bandwidth.push_back(links.bandwidth_of(i, j));
    }
  for (const Line& line : links.lines) {
    Line fewer{{}, line.out, line.in};
    for (NodeId rank = 0; rank < among.nodes; ++rank)
      fewer.members[rank] = line.members[nodes[rank]];
    if (fewer.members.any()) among.lines.push_back(fewer);
  }
  return among;
}

LineTimes::LineTimes(const Links& links) : lines_(links.lines), times_(2 * lines_.size()) {
  if (lines_.empty()) return;
  around_.resize(links.nodes);
  has_own_.resize(links.nodes);
  for (std::size_t k = 0; k < lines_.size(); ++k) {
    const std::size_t count = lines_[k].members.count();
    for (NodeId i = 0; i < links.nodes; ++i) {
      if (!lines_[k].members[i]) continue;
      around_[i].push_back(k);
      if (count == 1) has_own_[i] = true;
    }
  }
}

double LineQueues::carry(NodeId from, NodeId to, double bytes, double now_s) {
  double done_s = now_s;
  const auto pass = [&](double& free_s, double rate) {
    free_s = std::max(free_s, now_s) + bytes / rate;
    done_s = std::max(done_s, free_s);
  };
  if (!free_.has_own_line(from)) pass(card_free_[from], links_.bandwidth_of(from, to));
  free_.on_way(from, to, pass);
  return done_s;
}

}  // namespace starling::topology
