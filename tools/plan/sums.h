#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "consensus/mixing/mixing.h"
#include "tools/plan/plan.h"

namespace starling::tools {

// For `inspect`: each route of an exact sum on this graph, with its gossip steps and the bytes per
// value that the busiest node sends, and the routes that a run takes. Null if there is none.
nlohmann::ordered_json sum_routes_json(const Mixing& mixing);

// For `plan`: the fastest sum of newton and of lbfgs on each graph of the ranking, the best first.
struct PlannedSum {
  std::string algorithm, topology, route;
  int gossip_steps = 0;
  double busiest_bytes = 0, seconds = 0;  // of one sum
};
std::vector<PlannedSum> planned_sums(const PlanQuestion& question, const PlanRanking& ranking);

}  // namespace starling::tools
