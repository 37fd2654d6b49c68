#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "consensus/mixing/sum_route.h"

namespace starling::mixing {

// The network that a prediction assumes. All nodes must choose alike, so a run does not measure it.
// The defaults are a thin line between two sites: a guess that is too fast would waste bytes where
// they hurt most, and one that is too slow only costs a few hops.
struct AssumedLink {
  double latency_s = 0.025;
  double bytes_per_s = 2.5e6;  // of one node, over all its links
};

// The plan of one route. Nothing if the graph does not allow it, or if rounding could spoil it.
std::optional<MixPlan> plan_sum(const Mixing& mixing, SumRoute::Kind kind);

// The routes that shared.mixing.acceleration allows on this graph: the tree for "relay",
// polynomials for "chebyshev" if one is precise enough, else all. Only a schedule can have none.
std::vector<MixPlan> sum_plans(const Mixing& mixing, std::string_view acceleration = "auto");

// A route for a few sums, which is quick to plan. Every graph that is connected has one.
std::optional<MixPlan> plain_sum_plan(const Mixing& mixing);

// Whether a sum of this length takes SumRoute::trees.
bool splits_sum(const SumRoute& route, std::uint64_t words);
// What the busiest node sends in it.
double busiest_bytes(const SumRoute& route, std::uint64_t words);

// The predicted time of one sum: the latency of its steps, and the bytes of the busiest node.
double sum_seconds(const SumRoute& route, std::uint64_t words, const AssumedLink& link = {});

// Requires  at least one plan.
const MixPlan& fastest_sum(const std::vector<MixPlan>& plans, std::uint64_t words,
                           const AssumedLink& link = {});

}  // namespace starling::mixing
