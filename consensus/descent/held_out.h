#pragma once

#include "consensus/descent/problem.h"

namespace starling::descent {

inline constexpr std::uint64_t kLeastHeldOutRows = 10;

// Measures how x predicts rows that it has not seen. The result is for all nodes to read: each of
// its groups has at least kLeastHeldOutRows rows and, where rows have events, three rows with an
// event and three without.
//
// flat  the directions in which x is arbitrary. If they move most rows by the same amount, as the
//       effect of this site does, the node fits an intercept of its own. It leaves out the rows
//       that they move otherwise, such as those with a level that no other node has.
HeldOut measure_held_out(const Problem& problem, const starling_data& data, const Column& x,
                         const std::vector<Column>& flat);

}  // namespace starling::descent
