#pragma once

#include <vector>

#include "consensus/objectives/row_loss.h"
#include "consensus/objectives/rows.h"

namespace starling::objectives {

// Estimates of the Hessian of a linear model at x, for one output at a time.
//
// A row is drawn with a chance in proportion to its curvature and its squared length, and counts
// by the inverse of that chance. So a sample has the rows near the border of the classes, those
// with extreme values, and some for each rare column. It depends only on the rows and on x.
//
// Whoever sees a Hessian sees each row that is alone in some direction. A level may have enough
// rows to hide each of them, and still only one in a sample. So private rows are sampled only if
// every column has many values there, which no indicator and no rare count has.
class SampledHessians {
 public:
  // wanted  the size of each sample; sparse rows all count, because each costs little
  SampledHessians(const DataRows& rows, RowLoss loss, double l2, const double* x, double wanted,
                  bool is_private);

  // columns x columns, row by row; only its lower triangle is written.
  std::vector<double> of_sparse_rows(std::size_t output) const;

  // The others need dense rows, and leave the penalty out.
  std::vector<double> diagonal(std::size_t output) const;
  // The rows of the lower triangle of U H U, for U = diag(units). Its products are in float32.
  std::vector<double> packed(std::size_t output, const double* units) const;
  // (U H U W)^T in float32.
  //
  // Shapes  W: columns x k; the result: k x columns; both row by row.
  std::vector<float> times(std::size_t output, const double* units,
                           const std::vector<float>& w) const;

 private:
  struct Sample {
    std::vector<std::uint64_t> rows;
    std::vector<double> weights;  // of all rows; only those of the sample count
  };
  std::vector<double> curvatures_of(std::size_t output) const;
  Sample draw(std::size_t output) const;
  void write_rows(const Sample& sample, std::size_t first, std::size_t count, const double* units,
                  std::size_t panel, float* to) const;

  const DataRows& rows_;
  const std::size_t outputs_;
  const double l2_, wanted_;
  const bool is_private_;
  std::vector<double> curvatures_;  // rows x outputs
  std::vector<double> squares_;     // of each row; empty: all rows count
};

}  // namespace starling::objectives
