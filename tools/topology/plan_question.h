#pragma once

#include <optional>

#include "consensus/program/node_record.h"
#include "node/config/config.h"
#include "tools/plan/plan.h"

namespace starling::tools {

// What the options of `plan` ask.
struct PlanRequest {
  PlanQuestion question;
  std::optional<Config> config;
  std::optional<ProblemSize> size;  // of its objective, if `plan` has read the data
};

// Errors  ConfigError with the option.
PlanRequest plan_request(const Arguments& given);

// Without a table, `plan` ranks algorithms by their rates. With one, it does so if it gets their
// costs.
bool ranks_runs(const Arguments& given);

}  // namespace starling::tools
