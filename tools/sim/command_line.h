#pragma once

#include <optional>

#include "node/cli/cli.h"
#include "node/config/config.h"
#include "tools/sim/simulate.h"

namespace starling::tools {

// The configuration that the options of starling-sim describe. nodes: overrides --nodes.
// Errors    ConfigError.
Config configuration(const Arguments& arguments, std::optional<std::uint64_t> nodes = {});

// Prints a summary: one known figure per line, or JSON with --json.
void print(const Arguments& arguments, const Json& summary);

// starling-sim --executor network. Returns the exit code.
int run_network(const Arguments& arguments);

}  // namespace starling::tools
