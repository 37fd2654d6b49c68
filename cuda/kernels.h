#pragma once

// What the GPU computes besides dense products; each function launches one or two kernels. Sums
// have a fixed order, so a device returns the same bits again. C++20.

#include <cstddef>
#include <cstdint>
#include <string>

#include "consensus/objectives/row_loss.h"
#include "consensus/optimizers/update.h"
#include "cuda/device.h"
#include "topology/random_draws.h"

namespace starling::cuda {

// --- the rows of a data matrix A (rows.cu) ---

constexpr std::size_t kSegment = 256;  // nonzeros

// A on the device. Gradients over all rows need A^T, so a sparse A is also stored by columns.
// Segments cut long columns into pieces that run in parallel.
template <class Real>
struct RowsView {
  std::size_t rows, columns;
  const double* label;             // rows
  const double *offset, *weight;   // rows, or null
  const Real* value;               // dense: row by row; sparse: the nonzeros, row by row
  const std::uint64_t* row_begin;  // rows + 1; null if dense
  const std::uint32_t* column;     // of each nonzero

  std::size_t segments;
  const std::uint64_t* segment_begin;  // segments + 1
  const std::uint64_t* first_segment;  // columns + 1
  const std::uint32_t* row;            // of each nonzero, by ascending column and row
  const Real* column_value;            // the nonzeros in the same order
  const double* largest;               // above 0, and at least |value| in each column
};

// The rows of one gradient.
struct BatchView {
  std::size_t size;
  const std::uint64_t* rows;  // null: all rows in order
  STARLING_HOST_DEVICE std::size_t row(std::size_t k) const { return rows ? rows[k] : k; }
};

// scores = A_B X for a sparse A, where A_B has the rows of the batch.
//
// Shapes    scores: size x classes. X: columns x classes. Both row by row.
template <class Real>
void row_products(Stream stream, const RowsView<Real>& a, const BatchView& batch,
                  std::size_t classes, const Real* x, Real* scores);

// The term l2 W * X of a gradient, entry by entry with the weights W; null: 1.
template <class Real>
struct Penalty {
  Real l2;
  const Real *x, *weights;
  STARLING_HOST_DEVICE Real at(std::size_t k) const {
    return (weights ? l2 * weights[k] : l2) * x[k];
  }
};

// gradient = A^T slopes + penalty for a sparse A.
//
// Shapes    gradient: columns x classes. slopes: rows x classes. partial: segments x classes.
template <class Real>
void column_products(Stream stream, const RowsView<Real>& a, std::size_t classes,
                     const Real* slopes, Penalty<Real> penalty, Real* partial, Real* gradient);

// The same for A_B. It reads only the rows of the batch.
//
// Requires  *total = sum |slopes|. `sums` has a 0 for each entry of the gradient, also afterwards.
template <class Real>
void batch_products(Stream stream, const RowsView<Real>& a, const BatchView& batch,
                    std::size_t classes, const Real* slopes, const double* total,
                    Penalty<Real> penalty, std::int64_t* sums, Real* gradient);

// Copies the rows first .. first + count - 1 of A_B to a dense array, count x columns.
template <class Real>
void gather_rows(Stream stream, const RowsView<Real>& a, const BatchView& batch, std::size_t first,
                 std::size_t count, Real* to);

// --- losses and activations (losses.cu) ---

// For each row k of the batch: losses[k] = loss(scores[k]), scores[k] = share loss'(scores[k]).
// `losses` may be null.
template <class Real>
void linear_losses(Stream stream, RowLoss loss, const RowsView<Real>& a, const BatchView& batch,
                   Real share, Real* scores, double* losses);

// The same for rows with several outputs z (count x classes). The first of the `count` rows is row
// `first` of the batch.
enum class ClassLoss { cross_entropy, squared };
template <class Real>
void class_losses(Stream stream, ClassLoss loss, const RowsView<Real>& a, const BatchView& batch,
                  std::size_t first, std::size_t count, std::size_t classes, Real share, Real* z,
                  double* losses);

enum class ActivationKind { relu, tanh, gelu };
// z += bias in each of `count` rows, then a = activation(z). Null arrays skip their part.
template <class Real>
void add_bias(Stream stream, ActivationKind kind, std::size_t count, std::size_t units,
              const Real* bias, Real* z, Real* a);
// z = activation'(z) * slope
template <class Real>
void activation_slopes(Stream stream, ActivationKind kind, std::size_t size, const Real* slope,
                       Real* z);

// --- vectors (vectors.cu) ---

// mask_k = 0 if draw k is below the probability p, else 1 / (1 - p). Then x_k *= mask_k.
template <class Real>
void drop_units(Stream stream, RandomDraws draws, double p, std::size_t size, Real* mask, Real* x);

// x_k *= factors_k
template <class Real>
void scale_by(Stream stream, std::size_t size, const Real* factors, Real* x);

// y_k += factor weights_k x_k; null: the weights are 1
template <class Real>
void add_scaled(Stream stream, std::size_t size, Real factor, const Real* x, Real* y,
                const Real* weights = nullptr);

// These sum in double to *sum. `partial` has partial_sums(size) values.
constexpr std::size_t kPartial = 4096;
STARLING_HOST_DEVICE constexpr std::size_t partial_sums(std::size_t size) {
  return (size + kPartial - 1) / kPartial;
}
void sum(Stream stream, const double* values, std::size_t size, double* partial, double* sum);
// sum_k weights_k x_k^2; null: the weights are 1
template <class Real>
void sum_of_squares(Stream stream, const Real* x, std::size_t size, double* partial, double* sum,
                    const Real* weights = nullptr);

template <class Real>
void sum_of_sizes(Stream stream, const Real* x, std::size_t size, double* partial, double* sum);

// *clipped = scale, or less, so that |clipped g| <= most for |g|^2 = *square.
template <class Real>
void clip_scale(Stream stream, const double* square, double scale, double most, Real* clipped);

// One update of the named optimizer. Unless `scale` is null, it replaces u.scale.
//
// Errors    DeviceError if there is no such optimizer, or if `u` lacks one of its vectors.
template <class Real>
void update(Stream stream, const std::string& optimizer, const VectorUpdate<Real>& u,
            const Real* scale = nullptr);

// --- sums over the pixels of a block, for each channel (channels.cu) ---

constexpr std::size_t kChannelPiece = 64;  // pixels that one thread sums
// The size of the array `partial` below.
constexpr std::size_t channel_partials(std::size_t pixels, std::size_t channels) {
  return (pixels + kChannelPiece - 1) / kChannelPiece * channels;
}

// sums_c += the sum of values_c over all pixels
template <class Real>
void add_channel_sums(Stream stream, std::size_t pixels, std::size_t channels, const Real* values,
                      double* partial, Real* sums);

// Batch normalization; consensus/objectives/network/normalization.cc has the equations. All arrays
// except `partial` have one value for each channel.
template <class Real>
struct Normalization {
  std::size_t pixels, channels;
  Real epsilon;
  const Real *gamma, *beta;
  Real *mean, *variance, *inverse;  // of the block; inverse = 1 / sqrt(variance + epsilon)
  Real *along_gamma, *along_beta;   // gradient of the block
  double* partial;
};

// Computes mean, variance and inverse of z, and a = gamma (z - mean) inverse + beta.
template <class Real>
void normalize(Stream stream, const Normalization<Real>& n, const Real* z, Real* a);
// Computes along_gamma and along_beta. Replaces z by the gradient with respect to z, given `slope`,
// the gradient with respect to a.
template <class Real>
void normalize_slopes(Stream stream, const Normalization<Real>& n, const Real* slope, Real* z);

}  // namespace starling::cuda
