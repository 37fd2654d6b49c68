#pragma once

#include <cstdint>
#include <vector>

#include "consensus/mixing/mixing.h"

namespace starling::mixing {

// The exact mean, along a spanning tree of a static graph. Sums travel up to the center of the
// tree, and the mean travels back down.
//
//   up      y_i <- y_i + sum_j (m_j / m_i) (y_j - y_i),   j the children of i
//   down    y_i <- y_parent
//   m_i     the sum of pi over i and all nodes below it
//
// All nodes end with the bits of the center. If all begin with equal values, no bit changes.
//
// Cost      one vector per edge of the tree and direction; twice the height of the tree in rounds.
// Source    [VogelsEtAl2021]. Departure: the center ends the sum, so that all nodes round alike.
class Relay {
 public:
  // Builds a tree of shortest paths from the center of the graph, or from a node near it. Equal
  // graphs give equal trees.
  //
  // Requires  a connected graph.
  explicit Relay(const MixingMatrix& matrix);
  // One of several trees. Among its shortest paths, it prefers the nodes with the least load.
  //
  // load      the edges of each node in the other trees; it adds its own
  Relay(const MixingMatrix& matrix, NodeId center, std::vector<std::size_t>& load);

  int rounds() const { return 2 * static_cast<int>(height_[center_]); }
  std::size_t largest_degree() const;  // in the tree
  // From whom node i receives in round k, and to whom it sends.
  GossipRow row(std::uint32_t k, NodeId i) const;

 private:
  void build(const MixingMatrix& matrix, const std::vector<NodeId>& order,
             const std::vector<NodeId>& parent);

  NodeId center_ = 0;
  Digraph up_;                          // from each node to its parent
  std::vector<double> shares_;          // m_j / m_i, aligned with the sources
  std::vector<NodeId> depth_, height_;  // above the farthest node below
};

}  // namespace starling::mixing
