#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "consensus/program/node_record.h"
#include "node/config/config.h"
#include "tools/plan/agreement.h"

namespace starling::tools {

// The user's configuration with another graph, route or algorithm.
struct PlannedRun {
  std::optional<Agreement> graph;           // none: that of the configuration
  std::map<std::string, std::string> keys;  // as for changed_config()
  std::string algorithm = {}, route = {};
  double step_s = 0;
  double seconds = 0;      // of a typical fit by exact sums; of one step for gossip
  double contraction = 1;  // of a mix; all up to 5 % count as equal
};

struct RunChoice {
  PlannedRun given;
  std::vector<PlannedRun> best_first;  // the first is `given` unless it is clearly faster
  bool knows_compute = false;          // the times include the gradients
  bool can_start = true;               // without the nodes that the table lacks
};

inline constexpr const char* kRunGraphFile = "run.edges";

// size    of the objective, if its data are on this host
// Errors  ConfigError or SettingsError if the configuration runs on no graph.
RunChoice choose_run(const PlanQuestion& question, const Config& config,
                     const std::optional<ProblemSize>& size, const GraphChoice& graphs);

std::string run_text(const PlanQuestion& question, const RunChoice& choice);
nlohmann::ordered_json run_json(const RunChoice& choice);

}  // namespace starling::tools
