#pragma once

#include "node/simulation/faults.h"
#include "topology/random.h"

namespace starling::simulation {

// Faults that matter only in a certain order, which independent draws hardly ever hit. A story
// fixes the order, and draws nodes and times. Its gradients stretch the run to 100 or 200 s.
//
// steps   of a run without faults
void add_story(FaultPlan& plan, Story story, RandomStream draw, std::uint64_t steps, Graces graces);

}  // namespace starling::simulation
