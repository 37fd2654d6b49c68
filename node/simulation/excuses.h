#pragma once

#include <set>
#include <string>

#include "modules.h"

namespace starling::simulation {

// All that a judge has let pass in one run. The soak counts each name.
struct Excuses {
  // Why a rule was broken without blame, or could not be checked. Each exemption may hide a fault,
  // so the soak fails if one is frequent.
  std::set<std::string> exemptions = {};
  // Why a process that nobody has killed ends without the result, as the manual says it does.
  std::set<std::string> losses = {};
  bool has_result = true;  // false: no process has it
};

}  // namespace starling::simulation
