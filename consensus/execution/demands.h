#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "consensus/execution/mixing_way.h"

namespace starling::execution {

// What one setting asks of the algorithm. A named algorithm must meet all demands of a run, and
// `auto` chooses among those that do.
struct Demand {
  using Able = std::function<bool(const AlgorithmEntry&)>;
  std::string setting;  // shared.algorithm.local_steps = 4
  Able met_by;
  std::function<std::string(const AlgorithmEntry&)> refusal;  // one line, if it is not met
};
using Demands = std::vector<Demand>;

// Those of local work, graph, way of mixing and synchrony.
Demands demands_of(const Settings& settings, GraphNature nature);
Demands local_work_demands(const Settings& settings);
Demands synchrony_demands(const Settings& settings);

// The refusal of the first demand that the algorithm does not meet.
std::optional<std::string> unmet(const Demands& demands, const AlgorithmEntry& algorithm);

}  // namespace starling::execution
