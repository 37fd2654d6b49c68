#pragma once

#include <vector>

#include "consensus/studies/objectives/hazards.h"

namespace starling::objectives {

// Value, gradient and Hessian of a Cox model on the m rows of a node (hazards.h):
//
//   f = (loss - least) / m + l2/2 sum_j penalty_j x_j^2
//
// least     least_cox_loss(), so that f >= 0 as for the other linear models
// Cost      that of logistic regression on dense rows; twice that if all rows enter late.
void cox_derivatives(const DataRows& rows, const RiskSets& sets, double least, double l2,
                     const starling_derivatives& wanted);

// The score residuals times the weights, added up by cluster, or else for each row.
//
// basis     as in starling_derivatives
// Shapes    result: clusters x columns, row by row.
// Source    [LinWei1989].
std::vector<double> cox_residuals(const DataRows& rows, const Hazards& hazards, const double* basis,
                                  const std::vector<std::uint64_t>& cluster_of_row);

}  // namespace starling::objectives
