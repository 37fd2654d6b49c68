#pragma once

#include <optional>
#include <vector>

#include "topology/digraph.h"
#include "topology/spectrum.h"

namespace starling::topology {

// Whether a connected graph of two nodes or more is complete, a cycle, or K_{a,b}, in any
// numbering.
bool complete(const Graph& graph);
bool cycle(const Graph& graph);
bool complete_bipartite(const Graph& graph);

// Whether we recognize the graph as edge-transitive: the three above, and square torus and
// hypercube in our generators' numbering. On such graphs the best symmetric weights are all equal:
// the mean of an optimum over all symmetries is an optimum, by convexity.
// Requires  a connected graph of two nodes or more.
// Source    [XiaoBoyd2004], section 4.
bool known_edge_transitive(const Graph& graph);

// The ends of the Laplacian's spectrum in closed form. The edges alone identify the graph, so a
// file that contains a ring is as fast as the kind `ring`:
//
//   complete, any cycle, any path, K_{a,b} (a star is K_{1,n-1})    in any numbering
//   grid p x q, and Cayley graphs of Z_n, Z_p x Z_q, Z_2^m          in our generators' numbering
//
// The last line covers ring, torus, hypercube, exponential, paley and watts_strogatz without moved
// edges.
// Requires  a connected graph of two nodes or more.
// Cost      O(m) to identify the graph; O(n d) for Cayley graphs of degree d.
std::optional<LaplacianSpectrum> laplacian_closed_form(const Graph& graph);

// The sides (n_1, ..., n_k) for which the graph is a Cayley graph of Z_{n_1} x ... x Z_{n_k}, with
// mixed-radix node numbers; empty when we do not recognize one. All nodes of such a graph are
// alike.
std::vector<NodeId> cayley_sides(const Graph& graph);
// The n - 1 nonzero eigenvalues of the Laplacian of such a connected graph, unsorted, to all
// digits.
std::vector<double> cayley_eigenvalues(const Graph& graph, const std::vector<NodeId>& sides);

// 1 - max_k |lambda_k| of a circulant W (w_{i,i-s} is the same for all i); empty for other
// matrices.
//
//   1 - lambda_k = a + i b,  a = sum_s w_s 2 sin^2(pi k s / n),  b = sum_s w_s sin(2 pi k s / n)
//   1 - |lambda_k|^2 = 2 a - a^2 - b^2,       k = 1 .. n - 1
//
// W is normal, so the largest modulus also equals |W - J|_2.
// Cost      O(n d).
std::optional<double> circulant_gap(const DirectedMatrix& matrix);
// 1 - |lambda_k|^2 of the same matrices, for k = 1 .. n / 2.
std::optional<std::vector<double>> circulant_gaps(const DirectedMatrix& matrix);

}  // namespace starling::topology
