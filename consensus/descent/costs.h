#pragma once

#include <algorithm>

#include "consensus/program/run_parameters.h"

namespace starling::descent {

// What the parts of a fit take on one core. All nodes must decide alike, so these are no
// measurements: they follow from the ProblemSize, whose work is rounded up by a mean factor of 1.4.

// Products per second.
inline constexpr double kDensePassRate = 5e9, kSparsePassRate = 2e9, kVectorRate = 2e9;
inline constexpr double kHessianRate = 1.6e10, kCholeskyRate = 4e9;

inline double pass_seconds(const ProblemSize& size) {
  return static_cast<double>(size.gradient_work) / (size.sparse ? kSparsePassRate : kDensePassRate);
}

inline double cholesky_seconds(double d) { return d * d * d / 6 / kCholeskyRate; }

// Whether a pass takes a millisecond or more.
inline bool has_costly_passes(const ProblemSize& size) { return size.gradient_work >= 1 << 22; }

// The sampled Hessians of a guess (hessian_guess.h): one for each output, or else one for all.
inline double blocks_of_guess(double columns, double outputs) {
  constexpr double kMostValues = 1 << 23;
  return outputs * columns * columns <= kMostValues ? outputs : 1;
}

// How many of its rows a node puts into each of them. With s rows on all nodes and d columns, a
// step then leaves about d / s of the distance to the optimal value. Narrow rows afford more: as
// many as take the time of a few passes.
inline double sampled_rows(double rows, double columns, double share) {
  constexpr double kRowsPerColumn = 4, kAffordableColumns = 50;
  return std::max(kRowsPerColumn * columns * share, kAffordableColumns * rows / columns);
}

// Of making a guess, adding it up between close nodes, and factoring it.
inline double guess_seconds(const ProblemSize& size, double outputs, double nodes) {
  constexpr double kPasses = 2, kSecondsOfEntry = 5e-8, kRounding = 1.4;
  const double d = static_cast<double>(size.dimension) / outputs, entries = d * d / 2;
  const double rows = static_cast<double>(size.gradient_work) / 2 / d / outputs / kRounding;
  double products = static_cast<double>(size.hessian_work) / (outputs * (outputs + 1) / 2);
  if (!size.sparse)
    products = std::min(products, kRounding * sampled_rows(rows, d, 1 / nodes) * entries);
  return kPasses * pass_seconds(size) +
         blocks_of_guess(d, outputs) *
             (products / kHessianRate + kSecondsOfEntry * entries + cholesky_seconds(d));
}

// Whether L-BFGS may take one for a smooth linear model. A simulation holds those of all nodes.
inline bool affords_guess(const ProblemSize& size, double outputs, double nodes) {
  constexpr double kMostColumns = 2600, kMostValues = 1 << 27;
  const double d = static_cast<double>(size.dimension) / outputs;
  return has_costly_passes(size) && d <= kMostColumns &&
         nodes * blocks_of_guess(d, outputs) * d * d <= kMostValues;
}

}  // namespace starling::descent
