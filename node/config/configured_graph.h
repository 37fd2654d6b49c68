#pragma once

#include <memory>

#include "consensus/program/settings.h"
#include "node/cli/error.h"
#include "topology/schedule.h"

namespace starling::config {

// The graph file has weights, and the configuration does not say whether they count.
class UndecidedWeights : public ConfigError {
  using ConfigError::ConfigError;
};

// The keys of [shared.topology] that a graph file replaces.
inline constexpr const char* kKeysOfKinds[] = {"kind",        "degree", "rows",  "columns",
                                               "probability", "radius", "graphs"};

struct ConfiguredTopology {
  Graph graph;                               // all links that the run uses
  std::shared_ptr<const Schedule> schedule;  // W of each round; null: a static, undirected graph
  std::vector<std::string> notes = {};       // of the reader of graph files
};

// The graph of [shared.topology], generated or read from a file. It is connected.
//
// Errors  ConfigError with key and reason, and the line of a file: also when `settings.nodes` is
//         not 0 and differs from the number of nodes.
ConfiguredTopology configured_topology(const TopologySettings& settings);
// The same for a caller that connects no nodes. If any two of more than 1000 nodes may meet in a
// random schedule, a ring stands for its n^2 links.
ConfiguredTopology topology_without_connections(const TopologySettings& topology);
// The same for the listed nodes of a book, by their ranks. A kind of graph is built for their
// number. The static graph of a file loses the removed nodes.
ConfiguredTopology configured_topology(const TopologySettings& settings,
                                       std::span<const NodeId> listed);
// A graph of these ranks, with all ids of the book. A removed node has no edge.
Graph graph_by_id(const Graph& by_rank, std::span<const NodeId> listed, NodeId ids);

// Reads the weights of the graph file when settings.weights is "file".
//
// Errors  ConfigError when there is no file, or when its weights do not average; it gives the edge.
void read_edge_weights(TopologySettings& settings);

// A digest of the contents of the files that `file` and `graphs` name; 0: there is none.
// Errors  ConfigError if one cannot be read.
std::uint64_t digest_of_graph_files(const TopologySettings& settings);

}  // namespace starling::config
