#pragma once

#include "consensus/descent/global_objective.h"

namespace starling::descent {

// Fits the model again without each node in turn, starting from the optimum x of all. That node
// then measures the result on its own rows (held_out.h), and all nodes add its figures to `found`.
//
// The sums with and without a node differ by its part, so all nodes learn that part, too. A node
// with fewer rows than its CellLimits allow is therefore never left out.
//
// Cost      about four sums for each node.
template <class Real>
Task<bool> validate(Context<Real>& self, Column x, Findings& found);

}  // namespace starling::descent
