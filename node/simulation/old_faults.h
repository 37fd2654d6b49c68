#pragma once

#include <optional>
#include <string>

#include "modules.h"

namespace starling::simulation {

// Translates a line in the fault language of release 56be1a8: "0.5 s: stall 1-2, 0.2 s" becomes
// "at 0.5 edge 1-2 half-open 0.2". Returns nothing for any other line.
std::optional<std::string> translate_old_fault(const std::string& line);

}  // namespace starling::simulation
