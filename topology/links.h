#pragma once

// Three kinds of limit slow down what one host sends to another:
//
//   a connection   TCP's window, or its losses. Connections run side by side
//   a host's line  all that the host sends, or all that it receives
//   a shared line  all that leaves a group of hosts, or all that enters it
//
// The planner and the simulator both take them from here.

#include <bitset>
#include <cmath>
#include <vector>

#include "topology/graph.h"

namespace starling::topology {

inline constexpr NodeId kMostTableNodes = 256;  // to measure them takes most of an hour

using NodeSet = std::bitset<kMostTableNodes>;
std::vector<NodeId> members_of(const NodeSet& set);

// The line of one host or of a group, in bytes per second.
struct Line {
  NodeSet members;
  double out = HUGE_VAL, in = HUGE_VAL;
};

// The network between the nodes: seconds until the first byte arrives, and bytes per second of one
// connection alone. If the line of a host is not known, it sends over its links in turn.
//
// Shapes    latency_s, bandwidth: one value for all pairs, or n x n row by row: [i, j] from i to j.
//           A bandwidth of 0 means that the two cannot connect.
struct Links {
  NodeId nodes = 0;
  std::vector<double> latency_s{0}, bandwidth{1e9};
  std::vector<Line> lines = {};
  std::vector<NodeId> absent = {};  // ascending; nothing is known of them, and they have no link

  double latency_of(NodeId i, NodeId j) const { return at(latency_s, i, j); }
  double bandwidth_of(NodeId i, NodeId j) const { return at(bandwidth, i, j); }
  bool connects(NodeId i, NodeId j) const {
    return bandwidth_of(i, j) > 0 && bandwidth_of(j, i) > 0;
  }

 private:
  double at(const std::vector<double>& values, NodeId i, NodeId j) const {
    return values.size() == 1 ? values[0] : values[std::size_t{i} * nodes + j];
  }
};

Graph usable_links(const Links& links);  // all pairs that can connect

// The links among these nodes, numbered by their rank.
//
// Requires  they ascend, and none is absent.
Links links_among(const Links& links, const std::vector<NodeId>& nodes);

// A number for each direction of each line, such as the time for which it is busy.
class LineTimes {
 public:
  explicit LineTimes(const Links& links);

  bool has_own_line(NodeId host) const { return !has_own_.empty() && has_own_[host]; }
  // Calls visit(its number, its rate) for each line between two hosts.
  template <class Visit>
  void on_way(NodeId from, NodeId to, Visit visit) {
    if (around_.empty()) return;
    for (const std::size_t k : around_[from])
      if (!lines_[k].members[to]) visit(times_[2 * k], lines_[k].out);
    for (const std::size_t k : around_[to])
      if (!lines_[k].members[from]) visit(times_[2 * k + 1], lines_[k].in);
  }

 private:
  const std::vector<Line>& lines_;
  std::vector<std::vector<std::size_t>> around_;  // the lines of each node
  std::vector<bool> has_own_;
  std::vector<double> times_;
};

// The lines as queues: each carries the messages in the order in which they were sent.
class LineQueues {
 public:
  explicit LineQueues(const Links& links) : links_(links), free_(links), card_free_(links.nodes) {}

  // When all lines on its way have carried a message. The caller queues it for its connection.
  //
  // Requires  the times of the calls ascend.
  double carry(NodeId from, NodeId to, double bytes, double now_s);

 private:
  const Links& links_;
  LineTimes free_;
  std::vector<double> card_free_;
};

}  // namespace starling::topology
