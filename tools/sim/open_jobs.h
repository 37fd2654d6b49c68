#pragma once

#include <optional>
#include <string>

#include "tools/sim/seeds.h"

namespace starling::tools {

// Runs one scenario of an open job, from a file or from the text itself. Prints the logs of its
// hosts, and each rule that the run breaks (node/simulation/open/open_verdict.h).
//
// Returns   the exit code; 0 only without a violation.
// Errors    ConfigError.
int run_scenario(const std::string& file_or_text, bool json);

// Runs one random open job per seed, until the time or the seeds are used up. For each broken rule,
// it counts the seeds, and shrinks the first one to a scenario. Of the options, it reads first,
// last, json, first_failure and signal.
//
// Returns   the exit code; 0 only without a violation, and if few seeds had an exemption.
int soak_open_jobs(const SeedsOptions& options, std::optional<double> minutes);

}  // namespace starling::tools
