#pragma once

#include <cstddef>

#include "consensus/objectives/row_loss.h"
#include "cuda/device.h"

namespace starling::cuda {

// The kernels around the products that form the Hessian of a linear model. C++20.

template <class Real>
void widen(Stream stream, const Real* from, std::size_t size, double* to);

// loss_derivatives() for each row of a block.
//
// Shapes    scores: count x outputs. second: pairs of outputs x count. labels, losses: count.
//           offsets, weights: count, or null; only for one output.
void row_derivatives(Stream stream, RowLoss loss, const double* labels, const double* offsets,
                     const double* weights, std::size_t count, std::size_t outputs, double* scores,
                     double* second, double* losses);

// Multiplies each row by its weight.
void weigh_rows(Stream stream, const double* rows, std::size_t count, std::size_t columns,
                const double* weights, double* to);

}  // namespace starling::cuda
