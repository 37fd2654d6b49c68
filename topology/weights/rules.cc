#include "topology/weights/rules.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <numeric>
#include <string>

#include "topology/spectrum.h"
#include "topology/text.h"

namespace starling::topology {
namespace {

double larger_degree(const Graph& graph, NodeId i, NodeId j) {
  return static_cast<double>(std::max(graph.degree(i), graph.degree(j)));
}

}  // namespace

MixingMatrix metropolis(const Graph& graph, std::span<const double>) {
  return assemble(graph, [&](NodeId i, NodeId j) { return 1 / (1 + larger_degree(graph, i, j)); });
}

MixingMatrix lazy_metropolis(const Graph& graph, std::span<const double>) {
  return assemble(graph,
                  [&](NodeId i, NodeId j) { return 0.5 / (1 + larger_degree(graph, i, j)); });
}

MixingMatrix max_degree(const Graph& graph, std::span<const double>) {
  std::size_t largest = 0;
  for (NodeId i = 0; i < graph.nodes(); ++i) largest = std::max(largest, graph.degree(i));
  return constant_weights(graph, 1 / (1 + static_cast<double>(largest)));
}

MixingMatrix best_constant(const Graph& graph, std::span<const double>) {
  const LaplacianSpectrum laplacian = laplacian_spectrum(graph);
  return constant_weights(graph, 2 / (laplacian.l_2 + laplacian.l_n));
}

MixingMatrix constant_weights(const Graph& graph, double a) {
  return assemble(graph, [a](NodeId, NodeId) { return a; });
}

void require_samples(const Graph& graph, std::span<const double> samples, std::string_view rule) {
  const std::string subject = "weights = " + std::string(rule) + ": ";
  if (samples.size() != graph.nodes())
    throw GraphError(subject + std::to_string(samples.size()) + " sample counts for " +
                     std::to_string(graph.nodes()) +
                     " nodes; allowed: one positive count per node");
  for (std::size_t i = 0; i < samples.size(); ++i)
    if (!(samples[i] > 0) || !std::isfinite(samples[i]))
      throw GraphError(subject + "node " + std::to_string(i) + " has " +
                       std::to_string(samples[i]) + " samples; allowed: positive and finite");
}

MixingMatrix data_weighted(const Graph& graph, std::span<const double> samples) {
  require_samples(graph, samples, "data_weighted");
  const auto proposal = [&](NodeId i) { return 1 / (1 + static_cast<double>(graph.degree(i))); };
  MixingMatrix matrix = assemble(graph, [&](NodeId i, NodeId j) {
    return std::min(proposal(i), samples[j] / samples[i] * proposal(j));
  });
  const double total = std::accumulate(samples.begin(), samples.end(), 0.0);
  for (NodeId i = 0; i < graph.nodes(); ++i) matrix.stationary[i] = samples[i] / total;
  return matrix;
}

MixingMatrix given_weights(const EdgeListFile& file) {
  if (!file.weights) throw GraphError("weights = file: the edges of this file have no weights");
  MixingMatrix matrix = mixing_matrix_from_weights(file.graph, *file.weights);
  matrix.note.rule = "file";
  require_connected(file.graph);
  try {
    // Weights that cancel, or a link of almost no weight, leave a gap that is only rounding.
    constexpr double kLeastGap = 1e-12;
    if (const double gap = spectrum(matrix).gap_2; gap < kLeastGap)
      throw GraphError("these weights do not average: 1 - lambda_2 = " + shortest(gap) +
                       "; allowed: at least " + shortest(kLeastGap));
  } catch (const GraphError& error) {
    const auto [least, largest] = std::minmax_element(file.weights->begin(), file.weights->end());
    const bool negligible = *least >= 0 && *least < 1e-9 * *largest;
    const auto blamed = negligible || (*least < 0 && -*least > *largest / 10) ? least : largest;
    const Edge edge =
        file.graph.edge_list()[static_cast<std::size_t>(blamed - file.weights->begin())];
    const NodeId node = matrix.diagonal[edge.u] < matrix.diagonal[edge.v] ? edge.u : edge.v;
    throw GraphError("weights = file: edge " + std::to_string(edge.u) + " " +
                     std::to_string(edge.v) + " has " + shortest(*blamed) +
                     (negligible ? ", the smallest weight"
                      : blamed == least
                          ? ", the most negative weight"
                          : ", the largest weight (w_ii of node " + std::to_string(node) + " is " +
                                shortest(matrix.diagonal[node]) + ")") +
                     "; " + error.what());
  }
  return matrix;
}

// s_ij^2 = w_ij w_ji = w_ij^2 pi_i / pi_j.
double effective_neighbors(const MixingMatrix& matrix) {
  const Graph& graph = matrix.graph;
  double sum = 0;
  for (NodeId i = 0; i < graph.nodes(); ++i) {
    const auto row = graph.neighbors(i);
    sum += matrix.diagonal[i] * matrix.diagonal[i];
    for (std::size_t k = 0; k < row.size(); ++k) {
      const double w = matrix.row(i)[k];
      sum += w * w * (matrix.stationary[i] / matrix.stationary[row[k]]);
    }
  }
  return graph.nodes() / sum;
}

}  // namespace starling::topology
