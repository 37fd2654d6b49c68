#pragma once

#include "node/config/config.h"
#include "tools/sim/soak_data.h"

namespace starling::tools {

// starling-sim for shared.synchrony.mode = "contacts". Returns the exit code.
int run_contacts(const Arguments& arguments, const Config& config);

// Runs a drawn problem with drawn meetings and faults. Returns the rules that it has broken.
std::vector<std::string> judge_contacts(std::uint64_t seed, const SoakData& data);

}  // namespace starling::tools
