#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "modules.h"

namespace starling::simulation {

// Lets nodes measure their links (link_survey.h). The seed draws the links, the starts and the
// faults. Returns the rules that the run breaks, each as "survey: ...":
//
//   - All nodes end, and those with a table have the same one.
//   - A table marks exactly the pairs that cannot connect, and its values are within 20 %.
//   - If no node dies, all get a table.
std::vector<std::string> judge_survey(std::uint64_t seed);

}  // namespace starling::simulation
