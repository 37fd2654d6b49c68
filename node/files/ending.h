#pragma once

#include <string_view>

#include "consensus/execution/mixing_way.h"
#include "consensus/execution/run_status.h"
#include "modules.h"

namespace starling::files {

// How a run has ended: the values of `ending` in a model and in summary.json.
namespace ending {
inline constexpr std::string_view kConverged = "converged";
inline constexpr std::string_view kAllStepsDone = "all steps done";  // without a target
inline constexpr std::string_view kTargetMissed = "target missed";
inline constexpr std::string_view kUnconfirmed = "unconfirmed";
inline constexpr std::string_view kRowsMissing = "rows missing";
inline constexpr std::string_view kInterrupted = "interrupted";
inline constexpr std::string_view kFailed = "failed";  // or it has lost its cluster
}  // namespace ending

// is_complete  it has used its budget of steps or seconds, or its program has come to the end.
//              RunStatus::stopped does not tell that from a request to stop.
// The target of an algorithm that ends by itself is the optimum.
inline std::string_view ending_of(RunStatus status, bool is_complete, const Settings& settings) {
  if (status == RunStatus::converged) return ending::kConverged;
  if (status == RunStatus::budget) return ending::kTargetMissed;
  if (status == RunStatus::unconfirmed) return ending::kUnconfirmed;
  if (status == RunStatus::incomplete) return ending::kRowsMissing;
  if (status == RunStatus::stopped && is_complete)
    return ends_by_itself(settings) && !settings.stop.uses_whole_budget ? ending::kTargetMissed
                                                                        : ending::kAllStepsDone;
  return status == RunStatus::failed ? ending::kFailed : ending::kInterrupted;
}

}  // namespace starling::files
