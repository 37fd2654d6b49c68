#include "consensus/execution/run_status.h"

namespace starling::execution {

std::string_view to_string(RunStatus status) {
  switch (status) {
    case RunStatus::running:
      return "running";
    case RunStatus::converged:
      return "converged";
    case RunStatus::stopped:
      return "stopped";
    case RunStatus::budget:
      return "budget";
    case RunStatus::failed:
      return "failed";
    case RunStatus::left:
      return "left";
    case RunStatus::unconfirmed:
      return "unconfirmed";
    case RunStatus::incomplete:
      return "incomplete";
  }
  return "failed";
}

RunStatus status_of(std::string_view word) {
  for (const RunStatus status : {RunStatus::converged, RunStatus::stopped, RunStatus::budget,
                                 RunStatus::unconfirmed, RunStatus::incomplete})
    if (to_string(status) == word) return status;
  return RunStatus::failed;
}

std::string describe_end(RunStatus status, std::uint64_t steps, double seconds,
                         const StopSettings& stop) {
  if (status == RunStatus::budget) return "budget used up before the target was reached";
  if (status == RunStatus::left) return "left on request";
  if (status == RunStatus::unconfirmed) return "ended without a confirmed optimum";
  if (status == RunStatus::incomplete) return "ended without the rows of some nodes";
  if (status != RunStatus::stopped) return std::string(to_string(status));
  if (steps >= stop.steps) return "finished: all " + std::to_string(stop.steps) + " steps done";
  return stop.seconds > 0 && seconds >= stop.seconds ? "finished: all seconds of the budget used"
                                                     : "stopped on request";
}

}  // namespace starling::execution
