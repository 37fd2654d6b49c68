#include "topology/schedule.h"

#include <algorithm>
#include <string>
#include <vector>

#include "topology/graphs/graphs.h"
#include "topology/schedules/schedules.h"

namespace starling::topology {
namespace {

const ScheduleKind kScheduleKinds[] = {
    {"one_peer_exponential", "i receives half of i + 2^t; exact for nodes = 2^m", "nodes",
     one_peer_exponential, "Ying et al. 2021"},
    {"hypercube_exchange", "i and i xor 2^t average; nodes = 2^m, exact", "nodes",
     hypercube_exchange, "Cybenko 1989"},
    {"base_graph", "at most `degree` (1) neighbors, any number of nodes, exact", "nodes degree",
     base_graph, "Takezawa et al. 2023"},
    {"random_matching", "random pairs average; with graphs, only on their links",
     "nodes seed graphs degree rows cols probability radius", random_matching, "Boyd et al. 2006"},
    {"od_equidyn", "i receives half of i + a random shift", "nodes seed", od_equidyn,
     "Song et al. 2022"},
    {"ou_equidyn", "random pairs at a random shift average", "nodes seed", ou_equidyn,
     "Song et al. 2022"},
    {"laplacian_factors", "one static graph with weights that change; exact",
     "graphs nodes degree rows cols probability radius seed", laplacian_factors, "Kibangou 2012"},
    {"alternating", "static graphs alternately, as ring,torus",
     "graphs weights nodes degree rows cols probability radius seed", alternating,
     "Koloskova et al. 2020"},
};

constexpr NodeId kNodesMaxReach = 100'000;
constexpr std::size_t kReachWords = 64;  // 64 sources each, searched together

// The rounds after which all nodes have the values of the sources first .. first + count - 1.
std::optional<std::uint64_t> reach_of(const Schedule& schedule, NodeId first, NodeId count,
                                      std::uint64_t t, std::uint64_t most) {
  const NodeId n = schedule.nodes();
  const std::size_t words = (count + 63) / 64;
  std::vector<std::uint64_t> holds(n * words, 0), next, full(words, 0);
  for (NodeId s = 0; s < count; ++s) {
    const std::uint64_t bit = std::uint64_t{1} << (s % 64);
    full[s / 64] |= bit;
    holds[(first + s) * words + s / 64] |= bit;
  }
  const auto complete = [&] {
    for (std::size_t k = 0; k < holds.size(); ++k)
      if (holds[k] != full[k % words]) return false;
    return true;
  };
  for (std::uint64_t rounds = 0;; ++rounds) {
    if (complete()) return rounds;
    if (rounds == most) return std::nullopt;
    const Digraph graph = schedule.round(t + rounds).graph;
    next = holds;
    for (NodeId i = 0; i < n; ++i)
      for (const NodeId j : graph.sources(i))
        for (std::size_t k = 0; k < words; ++k) next[i * words + k] |= holds[j * words + k];
    holds.swap(next);
  }
}

}  // namespace

std::span<const ScheduleKind> schedule_kinds() { return kScheduleKinds; }

const ScheduleKind* find_schedule(std::string_view name) {
  return find_named(kScheduleKinds, name);
}

std::unique_ptr<Schedule> make_schedule(std::string_view name, const GraphParameters& parameters) {
  return make_kind(schedule_kinds(), "kind", name, parameters);
}

std::optional<std::uint64_t> reach(const Schedule& schedule, std::uint64_t t, std::uint64_t most) {
  const NodeId n = schedule.nodes();
  if (n > kNodesMaxReach)
    throw GraphError("reach of a schedule of " + std::to_string(n) + " nodes; allowed: up to " +
                     std::to_string(kNodesMaxReach));
  std::uint64_t rounds = 0;
  for (NodeId first = 0; first < n; first += kReachWords * 64) {
    const NodeId count = std::min<NodeId>(kReachWords * 64, n - first);
    const auto found = reach_of(schedule, first, count, t, most);
    if (!found) return std::nullopt;
    rounds = std::max(rounds, *found);
  }
  return rounds;
}

}  // namespace starling::topology
