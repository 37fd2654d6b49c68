#pragma once

#include "consensus/program/context.h"

namespace starling::monitoring {

// The global objective at the x of this node, with its l1 term. All nodes call this together.
//
// The value that a run tracks is some rounds old, and belongs to a different point on each node.
// So here the nodes spread their models as tables of maxima, which are exact on every graph. Each
// node evaluates its function at all models, and spreads these values in the same way.
//
// That is too much for more than 64 nodes, or 65,536 values in all models together. Then each node
// evaluates its function only at its own x, which is the same if the nodes agree.
//
// reach   gossip steps in which a value reaches all nodes
// Errors  NaN as the result, for more than kMaxTableNodes nodes.
template <class Real>
Task<double> objective_at_own_model(Context<Real>& self, int reach);

}  // namespace starling::monitoring
