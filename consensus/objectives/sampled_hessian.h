#pragma once

#include <vector>

#include "consensus/objectives/row_loss.h"
#include "consensus/objectives/rows.h"

namespace starling::objectives {

// An estimate of the Hessian of a linear model at x, for one output. Several outputs share it: a
// row then curves as much as it does in the mean over their directions.
//
// A row is drawn with a chance in proportion to its curvature and its squared length, and counts
// by the inverse of that chance. So the sample has the rows near the border of the classes, those
// with extreme values, and some for each rare column. It depends only on the rows and on x.
//
// wanted    the size of the sample; sparse rows all count, because each costs little
// Shapes    the result: columns x columns, row by row; only its lower triangle is written.
std::vector<double> sampled_hessian(const DataRows& rows, RowLoss loss, double l2, const double* x,
                                    double wanted);

}  // namespace starling::objectives
