// Graph files. A file that was accepted is the same after writing and reading it.

#include <cstdlib>
#include <optional>

#include "tests/fuzz/targets.h"
#include "topology/files/graph_reader.h"

namespace starling::tests {
namespace {

constexpr NodeId kMaxNodes = 10'000;  // limits the memory

// Returns nothing for a file that the parser refuses with a GraphError.
std::optional<AnyGraphFile> accepted(std::string_view text) {
  try {
    return read_any_graph(text, kMaxNodes);
  } catch (const GraphError&) {
    return std::nullopt;
  }
}

template <class File>
const auto* weights_of(const File& file) {
  return file.weights ? &*file.weights : nullptr;
}

void require_equal(const EdgeListFile& a, const EdgeListFile& b) {
  if (a.graph.nodes() != b.graph.nodes() || a.graph.edge_list() != b.graph.edge_list())
    std::abort();
}

void check_undirected(const EdgeListFile& file) {
  for (const std::string& text : {write_edge_list(file.graph, weights_of(file)),
                                  write_graphml(file.graph, weights_of(file))}) {
    const EdgeListFile again = read_any_graph(text, kMaxNodes).undirected();
    require_equal(file, again);
    if (again.weights != file.weights) std::abort();
  }
  const EdgeListFile again = read_any_graph(write_matrix_market(file.graph)).undirected();
  require_equal(file, again);
  if (again.weights) std::abort();
}

void check_directed(const DirectedEdgeListFile& file) {
  const auto again = read_any_graph(write_edge_list(file.graph, weights_of(file))).digraph.value();
  if (again.graph.nodes() != file.graph.nodes()) std::abort();
  if (again.graph.arc_list() != file.graph.arc_list()) std::abort();
  if (again.weights != file.weights) std::abort();
}

void run_graph_file(Bytes input) {
  const auto file = accepted(text_of(input));
  if (file && file->graph) check_undirected(*file->graph);
  if (file && file->digraph) check_directed(*file->digraph);
}

// One reader, with a corpus for each format.
constexpr FuzzTarget kGraphTargets[] = {{"edge_list", run_graph_file},
                                        {"gml", run_graph_file},
                                        {"graphml", run_graph_file},
                                        {"matrix_market", run_graph_file}};

}  // namespace

std::span<const FuzzTarget> graph_targets() { return kGraphTargets; }

}  // namespace starling::tests
