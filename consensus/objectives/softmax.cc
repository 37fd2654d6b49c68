#include <algorithm>
#include <cmath>
#include <string>
#include <vector>

#include "consensus/objectives/builtin.h"
#include "consensus/objectives/linear_derivatives.h"

namespace starling::objectives {
namespace {

// Multinomial logistic regression with C classes.
//
//   f_i(W) = 1/m sum_s [log sum_c exp(a_s.w_c) - a_s.w_{label_s}] + l2/2 |W|^2
//   grad   = 1/m A^T (P - Y) + l2 W          P = softmax of the rows of A W, Y = one-hot labels
//   L     <= lambda_max(A^T A)/(2m) + l2     the Hessian of log-sum-exp is at most I/2
//
// With an intercept, |W|^2 has the penalties of the columns; intercept_curvature() has L and mu.
// A constant added to all intercepts changes nothing, so its gradient is 0.
//
// Shapes    x: W, columns x C, row by row. x[j * C + c] is the weight of column j for class c.
// Source    The bound of L: [Boehning1992].
class Softmax final : public RowObjective {
 public:
  static constexpr ObjectiveEntry kEntry{
      .name = "softmax",
      .summary = "several classes, cross entropy, L2",
      .data = DataUse::rows,
      .classifies = true,
      .keys = "l2",
      .words = "intercept weights class_weights errors cluster validate",
      .loss_curvature = 0.5,
      .loss = RowLoss::cross_entropy,
      .has_hessian = true,
      .smooth = true};

  explicit Softmax(const starling_objective_request& request)
      : RowObjective(request, kEntry), classes_(rows_.classes()) {
    require_classes(rows_, name_);
    if (classes_ > kMaxDimension / rows_.columns())
      throw ObjectiveError("softmax: " + std::to_string(rows_.columns()) + " columns times " +
                           std::to_string(classes_) +
                           " classes exceed the limit of 2^32 parameters");
    scores_.resize(classes_);
    allow_row_steps(request, RowLoss::cross_entropy);
  }

  std::uint64_t dimension() const override { return rows_.columns() * classes_; }

  double gradient_over(const Batch& batch, const double* x, double* gradient) override {
    const double m = static_cast<double>(batch.size);
    const double sum =
        rows_.sum_over(batch, classes_, gradient, [&](const Batch& part, double* into) {
          thread_local std::vector<double> scores;
          scores.resize(kRowBlock * classes_);
          return rows_.sparse() ? sparse_losses(part, batch.size, x, scores.data(), into)
                                : dense_losses(part, batch.size, x, scores.data(), into);
        });
    const double penalty = rows_.regularize(l2_, classes_, x, gradient);
    return sum / m + penalty;
  }

  void derivatives(const starling_derivatives& wanted) override {
    linear_derivatives(rows_, RowLoss::cross_entropy, l2_, wanted);
  }

  Curvature curvature() override {
    if (!rows_.penalized_equally())
      return intercept_curvature(rows_, l2_, {0.5, 1 / static_cast<double>(classes_), 0.25});
    return {normal_spectrum(rows_).largest / (2 * static_cast<double>(rows_.count())) + l2_, l2_};
  }

  // Predicts the class with the highest score, or the first of several.
  std::uint64_t correct(const double* x, const starling_data& data) override {
    const DataRows rows = rows_to_predict(data);
    const std::vector<double> w = rows.for_entries(x, classes_);
    std::uint64_t correct = 0;
    std::vector<double> room(rows.narrow() ? rows.columns() : 0);
    for (std::uint64_t row = 0; row < rows.count(); ++row) {
      if (rows.sparse()) {
        const auto [column, value, count] = rows.entries(row);
        row_blocks().entry_scores(column, value, count, w.data(), classes_, scores_.data());
      } else {
        const double* const values = rows.values(row, room.data());
        row_blocks().scores(&values, 1, rows.columns(), w.data(), classes_, scores_.data());
      }
      const auto best = std::ranges::max_element(scores_) - scores_.begin();
      correct += static_cast<double>(best) == rows.label(row);
    }
    return correct;
  }

 private:
  // Return the sum of the losses. Add its gradient divided by `size`, unless `gradient` is null.
  double sparse_losses(const Batch& batch, std::uint64_t size, const double* x, double* scores,
                       double* gradient) const {
    double sum = 0;
    for (std::uint64_t k = 0; k < batch.size; ++k) {
      const std::uint64_t row = batch.row(k);
      const auto [column, value, count] = rows_.entries(row);
      row_blocks().entry_scores(column, value, count, x, classes_, scores);
      sum += cross_entropy(row, size, scores);
      if (gradient) row_blocks().entry_outer(column, value, count, scores, classes_, gradient);
    }
    return sum;
  }
  double dense_losses(const Batch& batch, std::uint64_t size, const double* x, double* scores,
                      double* gradient) const {
    const std::uint64_t columns = rows_.columns();
    double sum = 0;
    rows_.for_each_block(
        batch, [&](const double* const* rows, std::uint64_t count, std::uint64_t first) {
          row_blocks().scores(rows, count, columns, x, classes_, scores);
          for (std::uint64_t r = 0; r < count; ++r)
            sum += cross_entropy(batch.row(first + r), size, &scores[r * classes_]);
          if (gradient) row_blocks().outer(rows, count, columns, scores, classes_, gradient);
        });
    return sum;
  }
  // Returns the loss of a row with scores z. Replaces z by (softmax(z) - one-hot label) / size.
  // Both are multiplied by the weight of the row.
  double cross_entropy(std::uint64_t row, std::uint64_t size, double* z) const {
    const auto label = static_cast<std::uint64_t>(rows_.label(row));
    const double weight = rows_.weight(row), m = static_cast<double>(size) / weight, own = z[label],
                 highest = *std::max_element(z, z + classes_);
    double total = 0;
    for (std::uint64_t c = 0; c < classes_; ++c) total += z[c] = std::exp(z[c] - highest);
    for (std::uint64_t c = 0; c < classes_; ++c) z[c] /= total * m;
    z[label] -= 1 / m;
    return weight * (std::log(total) + (highest - own));
  }

  std::uint64_t classes_;
  std::vector<double> scores_;  // of the row to predict
};

}  // namespace

ObjectiveEntry softmax_entry() { return entry_of<Softmax>(); }

}  // namespace starling::objectives
