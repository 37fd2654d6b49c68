#pragma once

#include "consensus/mixing/mixing.h"
#include "topology/links.h"

namespace starling::tools {

// One step of a run: each node computes, and then all mix or add up their vectors.
struct StepLoad {
  double compute_s = 0;
  double bytes = 0;   // over one link, in one gossip step
  double pieces = 1;  // each is passed on by itself
};

// The time from one such step to the next. It plays the messages of a few steps through the queues
// of the connections and lines, so it fits trees, polynomials and schedules alike. Infinite if a
// message needs a link that cannot connect.
double step_seconds(const Links& links, const Mixing& mixing, const MixPlan& plan,
                    const StepLoad& load);

}  // namespace starling::tools
