#pragma once

#include "consensus/objectives/linear_derivatives.h"
#include "cuda/model.h"

namespace starling::cuda {

// The sums of linear_derivatives() on the device. For each block A of rows, cuBLAS adds
// A^T diag(loss'') A for each pair of outputs. All products are in double, also for rows in float:
// a Hessian needs twice the digits of its rows.
template <class Real>
RowSums sums_on_device(Device& device, const RowsView<Real>& rows, RowLoss loss,
                       std::size_t outputs, const starling_derivatives& wanted);

}  // namespace starling::cuda
