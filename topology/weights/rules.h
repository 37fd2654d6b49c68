#pragma once

#include <string_view>
#include <utility>

#include "topology/files/graph_file.h"
#include "topology/mixing_matrix.h"

namespace starling::topology {

// Symmetric weights from degrees alone; samples are ignored.
//
//   metropolis       w_ij = 1 / (1 + max(d_i, d_j)):  w_ii >= 1 / (1 + d_i) > 0
//   lazy_metropolis  (I + W) / 2 of metropolis:       no negative eigenvalue, half the gap
//   max_degree       w_ij = 1 / (1 + max_k d_k):      W = I - L / (1 + d_max), L the Laplacian
//
// Source    [XiaoBoyd2004].
MixingMatrix metropolis(const Graph& graph, std::span<const double> samples = {});
MixingMatrix lazy_metropolis(const Graph& graph, std::span<const double> samples = {});
MixingMatrix max_degree(const Graph& graph, std::span<const double> samples = {});

// W = I - a L with the a of least slem, a = 2 / (l_2 + l_n) for the ends of the spectrum of L. On
// edge-transitive graphs these are the best of all symmetric weights.
//
// Errors    GraphError for a disconnected graph, and as spectrum().
MixingMatrix best_constant(const Graph& graph, std::span<const double> samples = {});

// W = I - a L.
MixingMatrix constant_weights(const Graph& graph, double a);

// Metropolis-Hastings for pi_i = m_i / sum_j m_j with the proposal 1 / (1 + d_i): every sample
// counts once, even when the nodes hold different numbers of samples.
//
//   w_ij = min(1 / (1 + d_i), (m_j / m_i) / (1 + d_j))
//
// Keeps     sum_i pi_i x_i; pi_i w_ij = pi_j w_ji. Equal samples give metropolis.
// Errors    as require_samples().
// Source    [Hastings1970].
MixingMatrix data_weighted(const Graph& graph, std::span<const double> samples);

// Errors    GraphError "weights = RULE: ..." unless there is one positive finite count per node.
void require_samples(const Graph& graph, std::span<const double> samples, std::string_view rule);

// W with the weights of a file, w_ii = 1 - sum_j w_ij.
//
// Errors    GraphError for a file without weights, and for weights that do not average (lambda_2 >=
//           1 or lambda_n < -1); the message names the most negative or the largest weight.
MixingMatrix given_weights(const EdgeListFile& file);

// The effective number of neighbors: the factor by which one mix divides the variance of
// independent noise, averaged over the nodes. It is n for W = J and 1 for W = I.
//
//   n / sum_ij s_ij^2,     S = D^{1/2} W D^{-1/2},  D = diag(pi),  noise of variance 1 / pi_i
//
// This is n_W(gamma) of the source for gamma = 0: no memory between rounds.
// Source    [VogelsEtAl2022], definition A.
double effective_neighbors(const MixingMatrix& matrix);

// w_ii = 1 - sum_j w_ij, summed over ascending neighbors: every node computes the same bits.
inline void fill_diagonal(MixingMatrix& matrix) {
  const NodeId n = matrix.graph.nodes();
  matrix.diagonal.assign(n, 1);
  for (NodeId i = 0; i < n; ++i) {
    double sum = 0;
    for (const double w : matrix.row(i)) sum += w;
    matrix.diagonal[i] = 1 - sum;
  }
}

// W from weight(i, j) = w_ij on the edges, with a uniform stationary distribution.
template <class EdgeWeight>
MixingMatrix assemble(Graph graph, EdgeWeight weight) {
  MixingMatrix matrix;
  const NodeId n = graph.nodes();
  matrix.weights.reserve(2 * graph.edges());
  for (NodeId i = 0; i < n; ++i)
    for (const NodeId j : graph.neighbors(i)) matrix.weights.push_back(weight(i, j));
  matrix.graph = std::move(graph);
  fill_diagonal(matrix);
  matrix.stationary.assign(n, 1 / static_cast<double>(n));
  return matrix;
}

}  // namespace starling::topology
