#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "topology/files/graph_file.h"
#include "topology/schedule.h"

namespace starling::topology {

// The contents of any graph file. Exactly one of `graph`, `digraph` and `schedule` is set.
struct AnyGraphFile {
  std::optional<EdgeListFile> graph;
  std::optional<DirectedEdgeListFile> digraph;
  std::unique_ptr<Schedule> schedule;
  std::vector<std::string> names;  // by node; empty if the file has the numbers 0..n-1
  std::vector<std::string> notes;  // for the user: what the reader has merged, skipped or numbered

  // Errors    GraphError for a directed graph or a schedule.
  EdgeListFile undirected() &&;
};

// Reads a graph file of any format in docs/reference/graphs.md. The content tells the format.
//
// Errors    GraphError "line 7: ..."; also for more than `max_nodes` nodes.
AnyGraphFile read_any_graph(std::string_view bytes, NodeId max_nodes = 10'000'000);

}  // namespace starling::topology
