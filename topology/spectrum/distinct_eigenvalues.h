#pragma once

#include <vector>

#include "topology/graph.h"

namespace starling::topology {

// The distinct nonzero eigenvalues of the Laplacian, ascending.
//
// Requires  a connected graph of two nodes or more.
// Cost      O(n^3); O(n d) for Cayley graphs that spectrum() recognizes.
std::vector<double> distinct_laplacian_eigenvalues(const Graph& graph);

// The largest value first, then always the one with the largest product of distances to its
// predecessors. In ascending order the products prod (1 - l / l_k) would pass through huge values
// before they vanish.
//
// tie       Products that differ by this fraction count as equal, and the smaller value comes
//           first. Then rounding does not decide the order of a symmetric spectrum.
std::vector<double> leja_order(std::vector<double> values, double tie = 0);

}  // namespace starling::topology
