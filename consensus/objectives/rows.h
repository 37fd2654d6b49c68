#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>
#include <vector>

#include "consensus/kernels/row_blocks.h"
#include "consensus/kernels/team.h"
#include "consensus/objectives/reproducible.h"
#include "consensus/objectives/starling_objective.h"

namespace starling::objectives {

inline constexpr std::uint64_t kMaxDimension = std::uint64_t{1} << 32;

inline std::uint64_t stored_values(const starling_data& data) {
  return data.column ? data.row_begin[data.rows] : data.rows * data.columns;
}

// The rows of one gradient.
struct Batch {
  const std::uint64_t* rows = nullptr;  // null: the rows in order
  std::uint64_t size = 0, first = 0;
  std::uint64_t row(std::uint64_t k) const { return rows ? rows[first + k] : first + k; }
};

// Mini-batches without replacement: every epoch visits each row once, in a new random order.
//
//   epoch = step / ceil(rows / size)
//
// The last batch of an epoch may be smaller. If `size` is not below the number of rows, a batch has
// all rows in their own order. The batch depends on (seed, node, step) only, so every executor
// draws the same batches.
class BatchSampler {
 public:
  BatchSampler(std::uint64_t rows, std::uint32_t node) : rows_(rows), node_(node) {}
  // Requires  size > 0.
  // Keeps     The batch is valid until the next call of `draw` or `order`.
  Batch draw(std::uint64_t seed, std::uint64_t step, std::uint64_t size);
  // All rows in the order of this epoch.
  const std::vector<std::uint64_t>& order(std::uint64_t seed, std::uint64_t epoch);

 private:
  std::uint64_t rows_;
  std::uint32_t node_;
  std::vector<std::uint64_t> order_;  // of epoch_ under seed_
  std::uint64_t seed_ = 0, epoch_ = 0;
};

// The rows a_1 .. a_m of a data matrix A, dense or sparse.
//
// Shapes    A: m x columns. W: columns x classes, row by row.
// Requires  The arrays in `data` outlive this object.
// Errors    ObjectiveError if there are no rows, if a column is out of range, or if a value or
//           label is not finite.
class DataRows {
 public:
  // `objective` is the name for error messages.
  DataRows(const starling_data* data, std::string_view objective, bool labeled = true);
  // Without the checks, which cost a pass: for rows that an objective has accepted.
  explicit DataRows(const starling_data& accepted) : data_(accepted) {}

  std::uint64_t count() const { return data_.rows; }
  std::uint64_t columns() const { return data_.columns; }
  std::uint64_t classes() const { return data_.classes; }
  double label(std::uint64_t row) const { return data_.label[row]; }
  double offset(std::uint64_t row) const { return data_.offset ? data_.offset[row] : 0; }
  double weight(std::uint64_t row) const { return data_.weight ? data_.weight[row] : 1; }
  bool has_row_terms() const { return data_.offset || data_.weight; }

  const starling_data& data() const { return data_; }
  // With a shift, the functions below see only the stored entries. They give the right scores for
  // this x, whose intercepts have moved.
  //
  // Shapes    x: columns x outputs, row by row.
  std::vector<double> for_entries(const double* x, std::uint64_t outputs) const;
  // a_row . w_c for all rows and outputs, without offsets.
  std::vector<double> scores(const double* x, std::uint64_t outputs = 1) const;

  bool sparse() const { return data_.column != nullptr; }
  std::uint64_t stored() const { return stored_values(data_); }
  // The stored entries of a sparse row.
  struct Entries {
    const std::uint32_t* column;
    const double* value;
    std::uint64_t size;
  };
  Entries entries(std::uint64_t row) const {
    const std::uint64_t begin = data_.row_begin[row];
    return {data_.column + begin, data_.value + begin, data_.row_begin[row + 1] - begin};
  }
  // Dense rows may stay in float32, without their scaling (starling_data).
  bool narrow() const { return data_.narrow != nullptr; }
  const float* narrow_values(std::uint64_t row) const {
    return data_.narrow + row * (data_.columns - 1);
  }
  // The values of a dense row that is not narrow.
  const double* values(std::uint64_t row) const { return data_.value + row * data_.columns; }
  // The same for any dense row. A narrow one needs this room for its columns.
  const double* values(std::uint64_t row, double* room) const {
    if (!narrow()) return values(row);
    row_blocks().widen(narrow_values(row), columns() - 1, data_.mean, data_.factor, room);
    room[columns() - 1] = 1;
    return room;
  }

  // a_row . x
  double dot(std::uint64_t row, const double* x) const {
    if (!data_.column) return dot_in_order(values(row, room()), x, data_.columns);
    double sum = 0;
    for (std::uint64_t k = data_.row_begin[row]; k < data_.row_begin[row + 1]; ++k)
      sum += data_.value[k] * x[data_.column[k]];
    return sum;
  }
  // y += factor * a_row
  void add(std::uint64_t row, double factor, double* y) const {
    if (!data_.column) return add_scaled(y, factor, values(row, room()), data_.columns);
    for (std::uint64_t k = data_.row_begin[row]; k < data_.row_begin[row + 1]; ++k)
      y[data_.column[k]] += factor * data_.value[k];
  }
  // The work of one pass over these rows, in the unit of team.h.
  std::uint64_t work(std::uint64_t rows) const {
    constexpr std::uint64_t kOfEntry = 8, kOfLoss = 32;
    return rows * ((sparse() ? kOfEntry * stored() / count() : columns()) + kOfLoss);
  }
  // A sum over the batch, on the threads of the team. add_part(part, into) adds the terms of some
  // rows to `into`, unless that is null, and returns the sum of their losses.
  //
  // Shapes    total: columns x outputs, or null.
  template <class Add>
  double sum_over(const Batch& batch, std::uint64_t outputs, double* total, Add add_part) const {
    if (total) std::fill_n(total, columns() * outputs, 0.0);
    return PartsOfSum(batch.size, work(batch.size) * outputs, columns() * outputs, stored())
        .add_to(total, [&](std::uint64_t begin, std::uint64_t end, double* into) {
          return add_part(Batch{batch.rows, end - begin, batch.first + begin}, into);
        });
  }
  // Such a sum for one output. slope(row, a_row . x, losses) adds the loss of a row, and returns
  // its factor in the gradient.
  template <class Slope>
  double gradient_of(const Batch& batch, const double* x, double* gradient, Slope slope) const {
    return sum_over(batch, 1, gradient, [&](const Batch& part, double* into) {
      double losses = 0;
      through(part, x, into, [&](std::uint64_t row, double z) { return slope(row, z, losses); });
      return losses;
    });
  }
  // For each row of the batch in order, computes factor = slope(row, a_row . x). Then, unless
  // `gradient` is null, gradient += factor * a_row.
  template <class Slope>
  void through(const Batch& batch, const double* x, double* gradient, Slope slope) const;
  // Calls visit(rows, count, first) for each block of a dense batch. `rows` points to the rows
  // first .. first + count - 1 of the batch.
  template <class Visit>
  void for_each_block(const Batch& batch, Visit visit) const {
    const double* rows[kRowBlock];
    std::vector<double> wide(narrow() ? std::min(kRowBlock, batch.size) * columns() : 0);
    for (std::uint64_t first = 0; first < batch.size; first += kRowBlock) {
      const std::uint64_t count = std::min<std::uint64_t>(kRowBlock, batch.size - first);
      for (std::uint64_t r = 0; r < count; ++r)
        rows[r] = values(batch.row(first + r), narrow() ? &wide[r * columns()] : nullptr);
      visit(rows, count, first);
    }
  }
  // Calls visit(column, value) for each nonzero of a row, by ascending column.
  template <class Visit>
  void for_each(std::uint64_t row, Visit visit) const {
    if (narrow()) {
      const float* const stored = narrow_values(row);
      for (std::uint64_t j = 0; j + 1 < columns(); ++j)
        if (const double a = (stored[j] - data_.mean[j]) * data_.factor[j]; a != 0) visit(j, a);
      visit(columns() - 1, 1.0);
      return;
    }
    const bool dense = !data_.column;
    const std::uint64_t begin = dense ? row * data_.columns : data_.row_begin[row];
    const std::uint64_t end = dense ? begin + data_.columns : data_.row_begin[row + 1];
    for (std::uint64_t k = begin; k < end; ++k)
      if (data_.value[k] != 0) visit(dense ? k - begin : data_.column[k], data_.value[k]);
  }
  // y = A^T (A x). Here and below, A^T A includes the weights of the rows.
  void normal_product(const double* x, double* y) const;

  // The factor of l2 for a column: 0 for the intercept, 1 without a list of penalties.
  double penalty(std::uint64_t column) const { return data_.penalty ? data_.penalty[column] : 1; }
  bool penalized_equally() const { return !data_.penalty; }
  // Returns l2/2 sum_j penalty_j |x_j|^2 and adds its gradient, unless `gradient` is null.
  //
  // Shapes    x, gradient: columns x outputs, row by row.
  double regularize(double l2, std::uint64_t outputs, const double* x, double* gradient) const;

 private:
  double* room() const;  // for one narrow row, on this thread

  starling_data data_;
};

template <class Slope>
void DataRows::through(const Batch& batch, const double* x, double* gradient, Slope slope) const {
  if (sparse()) {
    // The losses of several rows overlap in the processor. But if x exceeds its cache, the misses
    // of one row should rather overlap with those of the next.
    constexpr std::uint64_t kSeveral = 8, kCachedColumns = 1 << 16;
    const std::uint64_t most = columns() <= kCachedColumns ? kSeveral : 1;
    for (std::uint64_t first = 0; first < batch.size; first += most) {
      const std::uint64_t count = std::min(most, batch.size - first);
      double values[kSeveral];
      for (std::uint64_t r = 0; r < count; ++r) values[r] = dot(batch.row(first + r), x);
      for (std::uint64_t r = 0; r < count; ++r) values[r] = slope(batch.row(first + r), values[r]);
      for (std::uint64_t r = 0; r < count && gradient; ++r)
        add(batch.row(first + r), values[r], gradient);
    }
    return;
  }
  for_each_block(batch, [&](const double* const* rows, std::uint64_t count, std::uint64_t first) {
    double values[kRowBlock];
    row_blocks().dots(rows, count, data_.columns, x, values);
    for (std::uint64_t r = 0; r < count; ++r) values[r] = slope(batch.row(first + r), values[r]);
    if (gradient) row_blocks().add(rows, count, data_.columns, values, gradient);
  });
}

// Errors    ObjectiveError unless there are 2 or more classes and each label is one of them.
void require_classes(const DataRows& rows, std::string_view objective);

// How many rows of two classes have a score with the sign of their class.
std::uint64_t on_their_side(const DataRows& rows, const double* x);

// Bounds of the spectrum of A^T A: smallest <= lambda_min, lambda_max <= largest.
//
// Up to 256 columns they come from the eigenvalues of A^T A. With more columns `smallest` is 0, and
// `largest` comes from the Lanczos method. The result is deterministic.
struct NormalSpectrum {
  double smallest, largest;
};
NormalSpectrum normal_spectrum(const DataRows& rows);

// mu I <= Hessian of f <= L I
struct Curvature {
  double smoothness, strong_convexity;  // L, mu
};

// The second derivative of the loss of a row along its scores.
struct LossCurvature {
  double most;     // an upper bound
  double at_zero;  // at x = 0
  double kept;     // the share of `at_zero` that we expect near the optimum; 1: it is constant
};

// L and mu of  1/m sum_s loss(a_s.x) + l2/2 sum_j penalty_j |x_j|^2  for rows with an intercept.
//
//   L  = lambda_max(most A^T A / m + l2 diag(penalty))
//   mu = the largest of  l2 min_j penalty_j  over the columns with a penalty,
//                        kept lambda_min(at_zero A^T A / m + l2 diag(penalty))   up to 256 columns,
//                        1e-5 L
//
// L is a bound. mu is an estimate, because along the intercept only the loss curves. Algorithms
// derive their momentum from mu, so a wrong value costs steps, but not convergence.
Curvature intercept_curvature(const DataRows& rows, double l2, const LossCurvature& loss);

}  // namespace starling::objectives
