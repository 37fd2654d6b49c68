#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "node/transport/transport.h"
#include "topology/gossip_time.h"

namespace starling::participant {

struct SurveyOptions {
  NodeId self = 0, nodes = 0;
  std::vector<NodeId> removed;  // of the address book; they connect to nobody
  std::uint64_t instance = 1;   // not 0, and another one in each process
  std::map<std::string, std::string> shared;
  double start_limit_s = 60;
  std::function<std::vector<std::string>()> endpoints;  // by id, as they are now; empty: unknown
  std::function<void(const std::string&)> on_progress;  // one line
};

// Measures delay and bandwidth between all pairs of nodes, which all call this function. Those that
// return have the same result.
//
// Errors  LostError if a node does not come in time, dies, or starts again; ConfigError if a node
//         has another configuration, or is in a run.
Links survey_links(const SurveyOptions& options, Transport& transport);

}  // namespace starling::participant
