#pragma once

#include <algorithm>
#include <cmath>
#include <cstdint>

#include "consensus/objectives/rows.h"

namespace starling::objectives {

// log(1 + exp(-z)) and its derivative -1 / (1 + exp(z)), where z = b a.x is the margin of a row.
// The code takes exp of -|z| only, which cannot overflow.
struct LogisticLoss {
  double value, derivative;
};
inline LogisticLoss logistic_loss(double z) {
  const double e = std::exp(-std::abs(z));
  return {std::log1p(e) + std::max(-z, 0.0), -(z >= 0 ? e / (1 + e) : 1 / (1 + e))};
}

// Returns f(x) over the m rows of the batch, and writes the gradient unless it is null:
//
//   f(x) = 1/m sum_s log(1 + exp(-b_s a_s.x)) + l2/2 |x|^2,    b = 2 label - 1
//
// With an intercept, |x|^2 has the penalties of the columns (DataRows::regularize).
inline double logistic_gradient(const DataRows& rows, const Batch& batch, double l2,
                                const double* x, double* gradient) {
  const double m = static_cast<double>(batch.size);
  const double sum =
      rows.gradient_of(batch, x, gradient, [&](std::uint64_t row, double score, double& losses) {
        const double b = 2 * rows.label(row) - 1;
        const LogisticLoss loss = logistic_loss(b * score);
        losses += loss.value;
        return b * loss.derivative / m;
      });
  const double penalty = rows.regularize(l2, 1, x, gradient);
  return sum / m + penalty;
}
// Over all rows.
inline double logistic_gradient(const DataRows& rows, double l2, const double* x,
                                double* gradient) {
  return logistic_gradient(rows, {nullptr, rows.count()}, l2, x, gradient);
}

// L = lambda_max(A^T A)/(4m) + l2, which f attains at x = 0.
inline double logistic_smoothness(const DataRows& rows, double l2) {
  return normal_spectrum(rows).largest / (4 * static_cast<double>(rows.count())) + l2;
}

}  // namespace starling::objectives
