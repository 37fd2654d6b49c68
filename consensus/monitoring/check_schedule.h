#pragma once

#include <cstdint>

#include "consensus/program/settings.h"
#include "consensus/program/snapshot.h"

namespace starling::monitoring {

// Decides at which steps the nodes check the gradient bound. A check mixes two vectors, so it costs
// as much as one or two steps. With stop.check_every = "auto":
//
//   cost     At most every 20th step needs a check, and later only after a tenth of the steps so
//            far.
//   delay    The latest two bounds predict when the run reaches its target. The next check is not
//            later than that. Near the target, the nodes check four times as often.
//   mixing   The bound follows the gradient only as fast as the checks mix. So the next check is
//            due when the bound has shrunk by 8. If a mix contracts by less than 0.05, the nodes
//            check more often, down to once in each agreement round.
//
// All nodes know the same bounds and use only exact operations, so they check at the same steps.
class CheckSchedule {
 public:
  // Whether the nodes check in the agreement round that begins at this step. If so, the caller
  // reports the bound when all nodes know it. due: they check in any case.
  bool begin_round(std::uint64_t step, bool due = false);
  // contraction: of a mix.
  void report(const StopSettings& stop, double contraction, double bound);
  bool any() const { return checks_ > 0; }
  void carry(ScalarArchive& archive) {
    archive(checks_, first_, before_, latest_, next_, bound_, waits_);
  }

 private:
  std::uint64_t checks_ = 0;
  std::uint64_t first_ = 0, before_ = 0, latest_ = 0, next_ = 0;  // the steps of four checks
  double bound_ = -1;                                             // of the latest one
  bool waits_ = false;                                            // for report()
};

// The most steps between two checks, `steps` steps after the first one.
std::uint64_t longest_check_interval(double contraction, std::uint64_t steps);

}  // namespace starling::monitoring
