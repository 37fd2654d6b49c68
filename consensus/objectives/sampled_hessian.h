#pragma once

#include <optional>
#include <vector>

#include "consensus/objectives/row_loss.h"
#include "consensus/objectives/rows.h"

namespace starling::objectives {

// Estimates of the Hessian of a linear model at x, for one output at a time.
//
// A row is drawn with a chance in proportion to its curvature and its squared length, and counts
// by the inverse of that chance. So a sample has the rows near the border of the classes, those
// with extreme values, and some for each rare column. It depends only on the rows and on x.
class SampledHessians {
 public:
  // wanted  the size of each sample; sparse rows all count, because each costs little
  SampledHessians(const DataRows& rows, RowLoss loss, double l2, const double* x, double wanted);

  // output  nothing: the mean over all, which they can share
  // Shapes  the result: columns x columns, row by row; only its lower triangle is written.
  std::vector<double> of(std::optional<std::size_t> output) const;

 private:
  std::vector<std::uint64_t> draw_rows(std::vector<double>& curvatures) const;

  const DataRows& rows_;
  const std::size_t outputs_;
  const double l2_, wanted_;
  std::vector<double> curvatures_;  // rows x outputs
  std::vector<double> squares_;     // of each row; empty: all rows count
};

}  // namespace starling::objectives
