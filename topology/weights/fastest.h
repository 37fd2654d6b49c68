#pragma once

#include "topology/mixing_matrix.h"

namespace starling::topology {

// The fastest weights on a graph: the least slem of all reversible W with entries on its edges.
// `fdla` allows negative entries (the fastest distributed linear averaging). `fmmc` keeps W a
// probability matrix (the fastest mixing Markov chain). pi is the share of the samples, or uniform
// without samples.
//
//   minimize  |S - sqrt(pi) sqrt(pi)^T|_2     over  s_e = pi_i w_ij  [s_e >= 0, w_ii >= 0]
//
// The W of least slem also has the least (1 - lambda_n) / (1 - lambda_2), since fdla may scale I -
// W. So no weights on the graph need fewer Chebyshev steps than those of fdla.
//
// The note names the method, and slem_at_least is a proven lower bound for all weights on the
// graph.
// Cost      a closed form on complete graphs and, for uniform pi, on edge-transitive graphs. Up to
//           1,500 edges O(m^3) (300 edges: 0.1 s); larger graphs use a smooth surrogate that needs
//           only extreme eigenvectors.
// Errors    GraphError for samples that cannot be used, and for a disconnected graph.
// Source    [XiaoBoyd2004], [BoydDiaconisXiao2004]; section 8 of the latter for reversible W.
MixingMatrix fdla(const Graph& graph, std::span<const double> samples = {});
MixingMatrix fmmc(const Graph& graph, std::span<const double> samples = {});

// The rule `auto`: fdla where it has a closed form or takes well under a second on every node, else
// metropolis, or data_weighted where sample counts differ.
MixingMatrix auto_weights(const Graph& graph, std::span<const double> samples = {});

}  // namespace starling::topology
