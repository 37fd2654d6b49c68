#include "topology/directed_matrix.h"

#include <algorithm>
#include <cmath>
#include <string>
#include <vector>

#include "topology/text.h"

namespace starling::topology {
namespace {

// W with w_ij = weight(i, j) on the arcs; the caller fills the diagonal.
template <class Weight>
DirectedMatrix with_weights(const Digraph& graph, Weight weight) {
  DirectedMatrix matrix{graph, {}, std::vector<double>(graph.nodes(), 0.0)};
  matrix.weights.reserve(graph.arcs());
  for (NodeId i = 0; i < graph.nodes(); ++i)
    for (const NodeId j : graph.sources(i)) matrix.weights.push_back(weight(i, j));
  return matrix;
}

double equal_share(std::size_t degree) { return 1 / (1 + static_cast<double>(degree)); }

DirectedMatrix row_stochastic(const Digraph& graph) {
  DirectedMatrix matrix =
      with_weights(graph, [&](NodeId i, NodeId) { return equal_share(graph.sources(i).size()); });
  for (NodeId i = 0; i < graph.nodes(); ++i)
    matrix.diagonal[i] = equal_share(graph.sources(i).size());
  return matrix;
}

DirectedMatrix column_stochastic(const Digraph& graph) {
  DirectedMatrix matrix =
      with_weights(graph, [&](NodeId, NodeId j) { return equal_share(graph.targets(j).size()); });
  for (NodeId i = 0; i < graph.nodes(); ++i)
    matrix.diagonal[i] = equal_share(graph.targets(i).size());
  return matrix;
}

DirectedMatrix doubly_stochastic(const Digraph& graph) {
  if (const auto node = unbalanced_node(graph))
    throw GraphError("weights = doubly_stochastic: node " + std::to_string(*node) + " has " +
                     std::to_string(graph.sources(*node).size()) + " sources and " +
                     std::to_string(graph.targets(*node).size()) +
                     " targets, so rows and columns cannot both sum to one; allowed: a graph with "
                     "equal numbers at every node, or weights row_stochastic, column_stochastic");
  std::size_t most = 0;
  for (NodeId i = 0; i < graph.nodes(); ++i) most = std::max(most, graph.sources(i).size());
  DirectedMatrix matrix = with_weights(graph, [&](NodeId, NodeId) { return equal_share(most); });
  for (NodeId i = 0; i < graph.nodes(); ++i)
    matrix.diagonal[i] =
        static_cast<double>(1 + most - graph.sources(i).size()) * equal_share(most);
  return matrix;
}

const DirectedRule kDirectedRules[] = {
    {"row_stochastic", "Nedic & Ozdaglar 2009", row_stochastic},
    {"column_stochastic", "Kempe, Dobra & Gehrke 2003", column_stochastic},
    {"doubly_stochastic", "Gharesifard & Cortes 2010; Ying et al. 2021", doubly_stochastic},
};

constexpr double kSumTolerance = 1e-12;

}  // namespace

std::span<const DirectedRule> directed_rules() { return kDirectedRules; }

DirectedMatrix make_directed_matrix(std::string_view name, const Digraph& graph) {
  const DirectedRule* rule = find_named(kDirectedRules, name);
  if (rule == nullptr)
    throw GraphError("for a directed graph, weights = " + std::string(name) +
                     is_unknown(name, names_of(kDirectedRules)));
  return rule->make(graph);
}

DirectedMatrix directed_matrix_from_weights(const Digraph& graph, std::span<const double> weights) {
  DirectedMatrix matrix = with_weights(graph, [](NodeId, NodeId) { return 0.0; });
  std::vector<std::size_t> filled(graph.nodes(), 0);
  std::size_t arc = 0;
  for (NodeId j = 0; j < graph.nodes(); ++j) {
    double sent = 0;
    for (const NodeId i : graph.targets(j)) {  // senders ascend, so every row fills in order
      const double w = weights[arc++];
      if (!std::isfinite(w) || !(w > 0))
        throw GraphError("arc " + std::to_string(j) + " " + std::to_string(i) +
                         ": weight = " + shortest(w) + "; allowed: above 0");
      matrix.weights[graph.row_begin(i) + filled[i]++] = w;
      sent += w;
    }
    matrix.diagonal[j] = 1 - sent;
    if (!(matrix.diagonal[j] > 0))
      throw GraphError("node " + std::to_string(j) + ": its outgoing weights sum to " +
                       shortest(sent) + "; allowed: below 1, since it keeps the rest");
  }
  return matrix;
}

std::optional<NodeId> unbalanced_node(const Digraph& graph) {
  for (NodeId i = 0; i < graph.nodes(); ++i)
    if (graph.sources(i).size() != graph.targets(i).size()) return i;
  return std::nullopt;
}

std::string_view to_string(Stochastic sums) {
  if (sums == Stochastic::both) return "rows and columns";
  return sums == Stochastic::rows ? "rows" : "columns";
}

Stochastic stochastic_sums(const DirectedMatrix& matrix) {
  const double rows = row_defect(matrix), columns = column_defect(matrix);
  if (rows <= kSumTolerance && columns <= kSumTolerance) return Stochastic::both;
  if (rows <= kSumTolerance) return Stochastic::rows;
  if (columns <= kSumTolerance) return Stochastic::columns;
  throw GraphError("neither rows nor columns of W sum to one: rows are off by up to " +
                   shortest(rows) + ", columns by up to " + shortest(columns));
}

}  // namespace starling::topology
