#pragma once

#include "consensus/descent/global_objective.h"
#include "consensus/objectives/rows.h"

namespace starling::descent {

// The middle of the sandwich H^-1 M H^-1, the covariance of x that holds even if the model does
// not. With u the gradient that the rows of one cluster contribute to f, M is the sum of u u^T over
// all clusters. Without clusters, each row is one: HC0. There is no factor for small samples.
//
// basis     of the Hessian of `here`; empty: none
// Requires  each cluster is on one node.
// Cost      one sum of the size of a Hessian. The result is packed, or empty if it is not finite.
// Source    [White1980]; for clusters [LiangZeger1986].
template <class Real>
Task<Column> sum_meat(Context<Real>& self, const Problem& problem, const Iterate& here,
                      const Column& basis, const FitTotals& totals);

// For each row, the number of its cluster among these rows, from 0 and without gaps.
std::vector<std::uint64_t> cluster_numbers(const DataRows& rows);

}  // namespace starling::descent
