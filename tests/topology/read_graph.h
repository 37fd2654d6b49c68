#pragma once

#include <string_view>

#include "topology/files/graph_reader.h"

namespace starling::tests {

// For tests that know which kind of graph their text has.
inline EdgeListFile read_undirected(std::string_view text, NodeId max_nodes = 10'000'000) {
  return read_any_graph(text, max_nodes).undirected();
}
inline DirectedEdgeListFile read_directed(std::string_view text) {
  return read_any_graph(text).digraph.value();
}

}  // namespace starling::tests
