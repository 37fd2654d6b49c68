// The rounds that the value of every node needs to reach all nodes.
//
// The exact count follows n values, which costs n^2. An agreement round only needs a count that
// suffices, so large schedules follow the values that pass through node 0.
#include <algorithm>
#include <bitset>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "topology/digraph.h"
#include "topology/graph.h"
#include "topology/schedule.h"
#include "topology/schedules/memo.h"

namespace starling::topology {
namespace {

using RoundCount = std::optional<std::uint64_t>;
constexpr NodeId kMostFollowedNodes = 512;

// The rounds from round t until all nodes have the values of the nodes 0 .. sources - 1.
template <std::size_t kBits>
RoundCount rounds_to_spread(const Schedule& schedule, NodeId sources, std::uint64_t t,
                            std::uint64_t most) {
  std::vector<std::bitset<kBits>> holds(schedule.nodes()), next;
  std::bitset<kBits> all;
  for (NodeId s = 0; s < sources; ++s) all[s] = holds[s][s] = true;
  for (std::uint64_t rounds = 0;; ++rounds) {
    if (std::ranges::all_of(holds, [&](const auto& held) { return held == all; })) return rounds;
    if (rounds == most) return std::nullopt;
    const Digraph graph = schedule.round(t + rounds).graph;
    next = holds;
    for (NodeId i = 0; i < graph.nodes(); ++i)
      for (const NodeId j : graph.sources(i)) next[i] |= holds[j];
    holds.swap(next);
  }
}

// Whether these rounds bring all values to node 0. It searches backward in time.
bool gathers(const Schedule& schedule, std::uint64_t t, std::uint64_t rounds) {
  std::vector<NodeId> found{0};
  std::vector<bool> is_found(schedule.nodes(), false);
  is_found[0] = true;
  while (rounds-- > 0 && found.size() < schedule.nodes()) {
    const Digraph graph = schedule.round(t + rounds).graph;
    for (std::size_t k = found.size(); k-- > 0;)
      for (const NodeId j : graph.sources(found[k]))
        if (!is_found[j]) {
          is_found[j] = true;
          found.push_back(j);
        }
  }
  return found.size() == schedule.nodes();
}

RoundCount rounds_through_first(const Schedule& schedule, std::uint64_t t, std::uint64_t most) {
  std::uint64_t inward = 1;
  for (; !gathers(schedule, t, inward); inward = std::min(2 * inward, most))
    if (inward >= most) return std::nullopt;
  const RoundCount outward = rounds_to_spread<1>(schedule, 1, t + inward, most - inward);
  return outward ? RoundCount(inward + *outward) : std::nullopt;
}

// The longest of the shortest paths from node 0, or to it.
RoundCount depth_of_first(const Digraph& graph, bool outward) {
  std::vector<NodeId> order{0};
  std::vector<RoundCount> depth(graph.nodes());
  depth[0] = 0;
  for (std::size_t k = 0; k < order.size(); ++k)
    for (const NodeId j : outward ? graph.targets(order[k]) : graph.sources(order[k]))
      if (!depth[j]) {
        depth[j] = depth[order[k]].value_or(0) + 1;
        order.push_back(j);
      }
  return order.size() == graph.nodes() ? depth[order.back()] : std::nullopt;
}

RoundCount measure_reach(const Schedule& schedule, std::uint64_t t, std::uint64_t most) {
  const NodeId n = schedule.nodes();
  if (n <= kMostFollowedNodes) return rounds_to_spread<kMostFollowedNodes>(schedule, n, t, most);
  if (schedule.period() == 1) {
    const Digraph graph = schedule.round(0).graph;
    const RoundCount inward = depth_of_first(graph, false), outward = depth_of_first(graph, true);
    if (!inward || !outward) return std::nullopt;
    const std::uint64_t rounds = std::min<std::uint64_t>(*inward + *outward, n - 1);
    return rounds <= most ? RoundCount(rounds) : std::nullopt;
  }
  if (schedule.period()) {
    const ScheduleRate rate = schedule_rate(schedule);
    const RoundCount exact = t == 0 ? rate.exact_after : rate.exact_from_any;
    if (exact && *exact <= most) return exact;
  }
  return most > 0 ? rounds_through_first(schedule, t, most) : std::nullopt;
}

}  // namespace

std::optional<std::uint64_t> reach(const Schedule& schedule, std::uint64_t t, std::uint64_t most) {
  const std::uint64_t phase = phase_of(schedule, t);
  return schedule.memo().reach.at({phase, most},
                                  [&] { return measure_reach(schedule, phase, most); });
}

}  // namespace starling::topology
