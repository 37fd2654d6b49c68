#pragma once

#include <cstdint>

#include "tools/plan/step_clock.h"

namespace starling::tools {

// Searches for the graph on which the route `relay` is fastest. Equal arguments give equal results.
//
// is_sturdy  it has no other cut nodes than the graph of all usable links
// Requires   the usable links connect all nodes.
// Cost       a few seconds.
Graph design_tree(const Links& links, const StepLoad& load, bool is_sturdy, std::uint64_t seed);

}  // namespace starling::tools
