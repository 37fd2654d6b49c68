#pragma once

#include <cstdint>
#include <string>

#include "consensus/program/settings.h"

namespace starling::embedding {

// The graph of these settings and its W in one round, as starling_weights() returns them.
//
// Errors    ConfigError, GraphError
std::string weights_json(const TopologySettings& settings, std::uint64_t round);

}  // namespace starling::embedding
