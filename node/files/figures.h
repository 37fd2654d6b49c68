#pragma once

#include <nlohmann/json_fwd.hpp>

#include "consensus/program/findings.h"

namespace starling::files {

// As summaries, models and Python have them. A figure that the model lacks is absent, and one that
// could not be measured is null.
nlohmann::ordered_json json_of(const TestFigures& figures);
nlohmann::ordered_json json_of(const PenaltyPath& path);

}  // namespace starling::files
