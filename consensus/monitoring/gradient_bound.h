#pragma once

#include <cstdint>
#include "consensus/program/context.h"
#include "consensus/program/settings.h"
#include "consensus/program/snapshot.h"

namespace starling::monitoring {

// What one node contributes to the bound.
struct MonitorReport {
  double gradient_bound = -1;  // bound_i below; -1: unknown, because L is not finite
  double change = 0;           // |x_i - mix(x)_i|
  double contraction = 0;      // of the two mixes; the same on every node
};

// Bounds the gradient of the global objective at the mean of x. It works beside any algorithm,
// because it tracks the average gradient itself:
//
//   t <- mix(t + g_now - g_before),   g_now = grad f_i(x_i),   so mean(t) = mean_i grad f_i(x_i)
//   bound_i = 2 max(|t_i|, L |x_i - mix(x)_i| / (1 - contraction))
//
// If bound_i <= e on every node, then |grad f(mean x)| <= e, because
//
//   |mean t| <= mean |t_i| <= e / 2
//   |grad f(mean x) - mean t| <= L mean |x_i - mean x|
//                             <= L rms |x_i - mix(x)_i| / (1 - contraction) <= e / 2
//
// The mean of the local gradient norms would not vanish at the optimum. The plain mean of the local
// gradients would also vanish at the biased points of dgd_atc.
//
// steps: gossip steps of each mix; 0: those of the plan.
// exact: waits for g_now on all nodes. Otherwise it may be late, and the result is an estimate.
//
// Mixes     2 vectors of d.
// Cost      one gradient over all rows.
// Keeps     monitor.t, monitor.g: 2d per node.
template <class Real>
Task<MonitorReport> certify_gradient_bound(Context<Real>& self, bool exact = true, int steps = 0);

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
