#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "topology/mixing_matrix.h"
#include "topology/schedule.h"

namespace starling::topology {

// The entries of schedule_kinds(). Errors: GraphError.
std::unique_ptr<Schedule> one_peer_exponential(const GraphParameters& given);
std::unique_ptr<Schedule> hypercube_exchange(const GraphParameters& given);
std::unique_ptr<Schedule> base_graph(const GraphParameters& given);
std::unique_ptr<Schedule> random_matching(const GraphParameters& given);
std::unique_ptr<Schedule> od_equidyn(const GraphParameters& given);
std::unique_ptr<Schedule> ou_equidyn(const GraphParameters& given);
std::unique_ptr<Schedule> laplacian_factors(const GraphParameters& given);
std::unique_ptr<Schedule> alternating(const GraphParameters& given);

// random_matching on the links of given.graphs.
std::unique_ptr<Schedule> matchings_on_links(const GraphParameters& given);

// EquiDyn with a share eta of the exchange other than 1/2; 0 < eta <= 1.
std::unique_ptr<Schedule> od_equidyn(NodeId nodes, std::uint64_t seed, double eta);
std::unique_ptr<Schedule> ou_equidyn(NodeId nodes, std::uint64_t seed, double eta);

// Repeats the rounds of a list. Requires at least one round; all rounds have the same size.
std::unique_ptr<Schedule> listed_schedule(std::vector<DirectedMatrix> rounds);

// The weighted graphs that `graphs` names: kinds, or files where `read_file` is given. Graph j
// takes the parameters that it reads, and seed + j.
// Errors    GraphError for an unknown name, different sizes, a parameter that no graph reads, and a
//           weight rule that is not symmetric.
std::vector<MixingMatrix> named_graphs(std::string_view kind, const GraphParameters& given);

// Makes the matrix of one round from its weights off the diagonal, given in any order.
//
//   w_ii = 1 - sum_j w_ij, j ascending: the same weights give the same bits, whatever their order
//
// Cost      O(n + m log d) time; temporarily 40 bytes per arc.
// Errors    GraphError for a loop, a node >= n, or an arc given twice.
class WeightedArcs {
 public:
  explicit WeightedArcs(NodeId nodes) : nodes_(nodes) {}
  void reserve(std::size_t arcs) { list_.reserve(arcs); }
  // w_{to,from} = weight.
  void arc(NodeId from, NodeId to, double weight) { list_.push_back({from, to, weight}); }
  void pair(NodeId u, NodeId v, double weight) {
    arc(u, v, weight);
    arc(v, u, weight);
  }
  DirectedMatrix matrix() const;

 private:
  struct Weighted {
    NodeId from, to;
    double weight;
  };
  NodeId nodes_;
  std::vector<Weighted> list_;
};

// Whether w_ij and w_ji have the same bits for all i and j.
bool is_symmetric(const DirectedMatrix& w);

// The undirected graph of all pairs that exchange a value in rounds 0 .. rounds - 1.
Graph links_of_rounds(const Schedule& schedule, std::uint64_t rounds);

// The graph of all pairs. Errors: GraphError above 10^8 pairs.
Graph all_links(std::string_view kind, NodeId nodes);

// Four random vectors of length one with mean zero; empty for one node. A product of rounds that
// maps them to zero is J, except with probability zero.
using Probe = std::vector<std::vector<double>>;
Probe disagreement_probe(NodeId nodes);
// The length of the longest vector; a product of rounds counts as exact when at most kExact is
// left.
double probe_length(const Probe& probe);
inline constexpr double kExact = 1e-12;

// The number of pairs that the scan of OU-EquiDyn finds for shift u, 1 <= u < n, from any start.
//
// Scanned from 0, blocks of u nodes pair up, two by two. Of the r nodes after the last pair of
// blocks, the first r - u find a partner. A shift above n/2 is a shift back by v = n - u: after the
// first v nodes have paired with the last v, every second block of v nodes pairs with the block
// before it.
NodeId ou_equidyn_pairs(NodeId n, NodeId u);

// rho^2 = |E[W^T W] - J|_2 of OU-EquiDyn, n >= 2:
//
//   rho^2 = 1 - 2 w (1 - w) min_f sum_u m_u (2 - 2 cos(2 pi f u / n)) / (n (n-1)),
//   w = eta (n-1)/n,  m_u = pairs for shift u
//
// This holds because W = I - w Q with the Laplacian Q of a matching, for which Q^2 = 2 Q, and the
// random start makes E[Q | u] circulant.
// Cost      O(n) per frequency f. The sum over u is at most V / (2 sin(pi f / n)), V the variation
//           of m; this bound ends the search after a few frequencies.
double ou_equidyn_rate_squared(NodeId n, double eta);

}  // namespace starling::topology
