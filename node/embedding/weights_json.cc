#include "node/embedding/weights_json.h"

#include <cstddef>
#include <span>

#include "node/config/configured_graph.h"
#include "topology/digraph.h"
#include "topology/mixing_matrix.h"
#include "topology/schedule.h"
#include "topology/text.h"

namespace starling::embedding {

namespace {

void append_entry(std::string& list, NodeId i, NodeId j, double weight) {
  list.append(list.empty() ? "[" : ",[").append(std::to_string(i)).append(",");
  list.append(std::to_string(j)).append(",").append(shortest(weight)).append("]");
}

// Matrix: a MixingMatrix or a DirectedMatrix.
template <class Matrix, class Sources>
std::string entries_of(const Matrix& matrix, Sources sources_of) {
  std::string list;
  for (NodeId i = 0; i < matrix.graph.nodes(); ++i) {
    append_entry(list, i, i, matrix.diagonal[i]);
    const std::span<const NodeId> sources = sources_of(i);
    for (std::size_t k = 0; k < sources.size(); ++k)
      append_entry(list, i, sources[k], matrix.row(i)[k]);
  }
  return list;
}

}  // namespace

std::string weights_json(const TopologySettings& settings, std::uint64_t round) {
  const ConfiguredTopology topology = configured_topology(settings);
  const Graph& graph = topology.graph;
  std::string links, entries, period = "1";
  for (const auto [u, v] : graph.edge_list()) {
    links.append(links.empty() ? "[" : ",[").append(std::to_string(u)).append(",");
    links.append(std::to_string(v)).append("]");
  }
  if (topology.schedule) {
    const DirectedMatrix matrix = topology.schedule->round(round);
    entries = entries_of(matrix, [&](NodeId i) { return matrix.graph.sources(i); });
    const auto rounds = topology.schedule->period();
    period = rounds ? std::to_string(*rounds) : "null";
  } else {
    const std::string rule = settings.weights == "auto" ? "metropolis" : settings.weights;
    const MixingMatrix matrix = rule == "file"
                                    ? mixing_matrix_from_weights(graph, settings.edge_weights)
                                    : make_mixing_matrix(rule, graph);
    entries = entries_of(matrix, [&](NodeId i) { return graph.neighbors(i); });
  }
  return "{\"nodes\":" + std::to_string(graph.nodes()) + ",\"period\":" + period + ",\"links\":[" +
         links + "],\"weights\":[" + entries + "]}";
}

}  // namespace starling::embedding
