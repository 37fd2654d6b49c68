#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "consensus/program/settings.h"

namespace starling::execution {

// left: a member has asked to leave. All nodes stop at the same step; it leaves, the others
// continue.
// unconfirmed: the check of the optimum cannot decide.
// incomplete: the members have ended without the rows of some nodes.
enum class RunStatus { running, converged, stopped, budget, failed, left, unconfirmed, incomplete };
std::string_view to_string(RunStatus status);
RunStatus status_of(std::string_view word);  // failed for an unknown word
// What users read after the end of a convex fit that they have limited.
inline constexpr const char* kNotConfirmed = "; no optimum was confirmed";

// For users: "converged", "finished: all 1000 steps done", ... `stopped` alone does not say whether
// the budget was used up or somebody stopped the run.
std::string describe_end(RunStatus status, std::uint64_t steps, double seconds,
                         const StopSettings& stop);

}  // namespace starling::execution
