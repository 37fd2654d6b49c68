#pragma once

#include "consensus/descent/problem.h"
#include "consensus/program/context.h"

namespace starling::descent {

// Hashed text leaves most columns empty on all nodes. Their coefficients are 0, so a Problem leaves
// them out, and with it all vectors and messages of a fit. Only the model keeps its width.
//
// The members of each view find these columns anew, because a node that joins may use others.

// Whether the coefficient of a column that is left out is 0, and the model may leave it there.
bool may_leave_columns_out(const RunParameters& run);

// From this width on, it pays to leave out the columns that l1 holds at 0.
inline constexpr Index kLeastColumnsForSets = 2048;

// The columns of the data that l1 does not hold at 0 with room to spare; empty if that leaves too
// many. If `here` is optimal among these columns, within 1e-8 of its value, it is among all:
//
//   |g_k(x) - g_k(x*)|^2 <= 2 H_kk (F(x) - F*),   with H_kk <= 1 for scaled columns.
Column columns_that_may_move(const Problem& problem, const Iterate& here);

// Sets Fit::used_columns of the context, for every later problem_of(). A model that is narrow
// enough for a Hessian keeps all its columns, and so does one whose bounds exclude 0.
//
// searches  false: a snapshot has them
// Cost      for sparse rows, one sum with log2(n) + 1 bits for each column
template <class Real>
Task<bool> find_used_columns(Context<Real>& self, bool searches);

}  // namespace starling::descent
