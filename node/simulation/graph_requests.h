#pragma once

#include <string>

#include "consensus/program/settings.h"

namespace starling::simulation {

// The text of request `number`, from 1, for the fault change-graph. Its from_step is that number,
// so the rules can tell which request is in force. It keeps the mixing settings.
//
// The first three ask for a star, a complete graph and a path, on which stored orders of faults
// rely. The seed draws the later ones: static graphs, schedules, and weights of the user.
std::string graph_request(const Settings& settings, std::uint64_t seed, std::size_t number);

}  // namespace starling::simulation
