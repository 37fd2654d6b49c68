#pragma once

#include "node/cli/cli.h"

namespace starling::tools {

// `starling switch`: gives a request to one node of a run folder, and waits for its end.
CliProgram describe_switch();
int switch_graph(const Arguments& arguments);

}  // namespace starling::tools
