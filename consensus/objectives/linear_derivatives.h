#pragma once

#include <span>
#include <vector>

#include "consensus/objectives/row_loss.h"
#include "consensus/objectives/rows.h"

namespace starling::objectives {

// What stands for loss'' below: itself, or the product of the slopes, as robust errors need it.
enum class SecondOrder { curvature, squared_slopes };

// Value, gradient and Hessian of a linear model with C outputs, in one pass over its m rows a:
//
//   f          = 1/m sum loss(a^T W) + l2/2 sum_j penalty_j |w_j|^2
//   H(jc, ke)  = 1/m sum a_j a_k loss''(c, e) + l2 penalty_j [j = k, c = e]
//
// With a basis B, each row becomes B^T a before the products. B^T H B then has digits that H lacks.
// The bits depend neither on the number of threads nor on the instruction set.
//
// Shapes    B: columns x columns, the same for each output.
// Cost      m C (C + 1) / 2 times half the square of the entries in a row.
void linear_derivatives(const DataRows& rows, RowLoss loss, double l2,
                        const starling_derivatives& wanted,
                        SecondOrder order = SecondOrder::curvature);

// Value and gradient over a batch, for one output and rows that may have offsets and weights.
// `gradient` may be null.
double weighted_gradient(const DataRows& rows, RowLoss loss, const Batch& batch, double l2,
                         const double* x, double* gradient);

// The sums over the rows, before the division by m and without the penalty.
struct RowSums {
  RowSums(std::size_t columns, std::size_t outputs, bool second_order);
  double loss = 0;
  std::vector<double> gradient;  // columns x C
  std::vector<double> blocks;    // for each pair of outputs: columns x gram_stride(columns)
};

// The last part of linear_derivatives(), for sums from a GPU.
void finish_derivatives(const DataRows& rows, const RowSums& sums, double l2,
                        const starling_derivatives& wanted);

}  // namespace starling::objectives
