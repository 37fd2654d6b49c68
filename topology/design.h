#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "topology/gossip_time.h"
#include "topology/mixing_matrix.h"
#include "topology/schedule.h"

namespace starling::topology {

// The time to agree is that of the Chebyshev gossip steps which shrink any disagreement to
// `contraction`: their number times the period of gossip_time().
struct DesignProblem {
  Links links;
  Machines machines;
  GossipLoad load;
  double contraction = 0.05;
  std::uint64_t seed = 1;
};

// Graphs with symmetric weights.
struct Designs {
  MixingMatrix sturdy;   // it has no other cut nodes than the graph of all usable links
  MixingMatrix fastest;  // it may fall apart if a node dies
};

// Searches for the graphs with the shortest time to agree. They use only links that connect. The
// work is counted and not timed, so equal arguments give equal results.
//
// starts    graphs that the search considers, and tries to improve
// Requires  2 to kMostTableNodes nodes.
// Cost      a few seconds up to 64 nodes.
// Errors    GraphError if the usable links do not connect all nodes.
Designs design_graphs(const DesignProblem& problem, std::span<const Graph> starts = {});

// The same rounds with the nodes in other places, so that one period takes the least time that the
// search finds. It may still need a link that cannot connect.
//
// Requires  a symmetric pattern with a period.
std::unique_ptr<Schedule> design_schedule(const DesignProblem& problem, const Schedule& pattern);

// The nodes whose death splits a connected graph, ascending.
std::vector<NodeId> cut_nodes(const Graph& graph);

}  // namespace starling::topology
