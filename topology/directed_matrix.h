#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "topology/digraph.h"

namespace starling::topology {

// A weight rule for directed graphs. All rules have a positive diagonal.
//
//   row_stochastic     w_ij = 1 / (1 + sources of i): the receiver chooses the weights, and the
//                      sender need not know its targets
//   column_stochastic  w_ij = 1 / (1 + targets of j): the sender divides its value, which keeps the
//                      sum; for push_sum and push_diging
//   doubly_stochastic  w_ij = 1 / (1 + d), d the largest number of sources; the diagonal gets the
//                      rest. Needs a balanced graph: every node has as many sources as targets
struct DirectedRule {
  std::string_view name;
  std::string_view source;
  DirectedMatrix (*make)(const Digraph& graph);
};
std::span<const DirectedRule> directed_rules();
// Errors    GraphError for an unknown rule (with the nearest name), and for a graph that is not
//           balanced (with a node).
DirectedMatrix make_directed_matrix(std::string_view rule, const Digraph& graph);

// W from given weights, one per arc of graph.arc_list(), as a weighted file has them. The sender
// keeps the rest, w_jj = 1 - sum_i w_ij, so columns sum to one.
// Errors    GraphError that names an arc whose weight is not positive and finite, or a sender that
//           keeps nothing.
DirectedMatrix directed_matrix_from_weights(const Digraph& graph, std::span<const double> weights);

// Errors    GraphError that names two nodes without a path from one to the other.
void require_strongly_connected(const Digraph& graph);

// The lowest node whose numbers of sources and targets differ; none in a balanced graph.
std::optional<NodeId> unbalanced_node(const Digraph& graph);

// Which sums of W are one, to 1e-12.
enum class Stochastic { rows, columns, both };
std::string_view to_string(Stochastic sums);
// Errors    GraphError when neither rows nor columns sum to one.
Stochastic stochastic_sums(const DirectedMatrix& matrix);

// How fast W mixes on a directed graph, and which mean it reaches.
//
// The eigenvalues are complex. The second-largest modulus, `slem`, is the rate after many rounds:
// the error of push-sum falls like slem^k. Single rounds may do worse, since W is not symmetric.
// For a doubly stochastic W, `norm` = |W - J|_2 is the worst case of one round. It equals the slem
// exactly when W is normal, as for circulant matrices.
struct DirectedSpectrum {
  Stochastic sums = Stochastic::both;
  double gap = 1;              // 1 - slem
  double residual = 0;         // |W v - lambda v| of the returned pair, |v| = 1; 0: closed form
  std::optional<double> norm;  // |W - J|_2 of a doubly stochastic W
  // The eigenvector to the eigenvalue 1, with sum one. Where rows sum to one, it is the left one:
  // the weight of each node's value in the limit. Where columns do, it is the right one: the share
  // of the sum that each node holds in the end.
  std::vector<double> perron;
  std::string method;  // "closed form" (circulants), "dense", "arnoldi"

  double slem() const { return 1 - gap; }
};

// Dense up to 400 nodes. Larger graphs use implicitly restarted Arnoldi on the vectors that sum to
// zero, which W (or its transpose, where rows sum to one) maps to themselves.
//
// A defective eigenvalue, as of de_bruijn, is less accurate: about eps^(1 / size of its Jordan
// block), 1e-3 at worst.
// Errors    GraphError for a graph that is not strongly connected (with two nodes), for sums that
//           are not one, and when no method reaches its tolerance.
DirectedSpectrum directed_spectrum(const DirectedMatrix& matrix);

// The least k with slem^k <= target: the number of rounds, once single rounds no longer matter.
// It is no promise; rounds_to_agree() in schedules/one_way.h is one.
long long rounds_to(const DirectedSpectrum& spectrum, double target);

}  // namespace starling::topology
