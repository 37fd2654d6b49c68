#pragma once

#include <ostream>

#include "node/participant/process/live_node.h"

namespace starling::participant {

// What a program lends to a run whose connections it already has (site/site_fit.h). The process
// belongs to the program, as with a HostProgram.
struct LentLinks {
  Transport& transport;  // reaches every node; the endpoint is its id
  KeyBook keys;
  std::ostream& warnings;  // those of the log, one per line
};

// As the other run_live_node(), but the node neither listens nor dials by itself.
NodeEnd run_live_node(Config config, const LiveNodeOptions& options, const LentLinks& lent);

}  // namespace starling::participant
