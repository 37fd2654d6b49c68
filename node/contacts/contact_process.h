#pragma once

#include "node/participant/process/live_node.h"

namespace starling::contacts {

// As run_live_node(), for shared.synchrony.mode = "contacts".
NodeEnd run_contact_process(const Config& config, const LiveNodeOptions& options);

}  // namespace starling::contacts
