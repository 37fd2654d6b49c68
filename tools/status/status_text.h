#pragma once

#include <string>

#include "tools/status/node_client.h"

namespace starling::tools {

// The state of a node for a terminal: one line, and with `details` its links and latest events.
std::string status_text(const NodeClient& node, bool details, bool with_hosts);

// What has become of a request for another graph; report: an entry of the field "switches".
std::string switch_text(const nlohmann::ordered_json& report);

}  // namespace starling::tools
