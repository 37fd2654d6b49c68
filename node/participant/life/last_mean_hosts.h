#pragma once

#include <string>
#include <vector>

#include "topology/graph.h"

namespace starling::participant {

// Whose models the result of `finish` contains.
struct LastMeanHosts {
  struct Host {
    NodeId id = 0;
    std::string address = {};  // in an open job, where a later host may have the same id
    std::string why = {};      // it is missing: "ended", "silent" or "absent"
  };
  std::vector<Host> present, missing;
};

}  // namespace starling::participant
