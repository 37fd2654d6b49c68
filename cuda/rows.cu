#include <cmath>

#include "cuda/kernels.h"
#include "cuda/launch.h"

namespace starling::cuda {
namespace {

// One warp for each row, or for each segment of a column.
template <class Real>
void row_product(Stream stream, const RowsView<Real>& a, const BatchView& batch, const Real* x,
                 Real* scores) {
  for_each_warp(stream, batch.size, [=] STARLING_HOST_DEVICE(std::size_t k, Warp warp) {
    const std::size_t row = batch.row(k);
    const Real sum = warp.sum(a.row_begin[row], a.row_begin[row + 1],
                              [&](std::size_t e) { return a.value[e] * x[a.column[e]]; });
    if (warp.leads()) scores[k] = sum;
  });
}

template <class Real>
void segment_sums(Stream stream, const RowsView<Real>& a, const Real* slopes, Real* partial) {
  for_each_warp(stream, a.segments, [=] STARLING_HOST_DEVICE(std::size_t s, Warp warp) {
    const Real sum = warp.sum(a.segment_begin[s], a.segment_begin[s + 1],
                              [&](std::size_t e) { return a.column_value[e] * slopes[a.row[e]]; });
    if (warp.leads()) partial[s] = sum;
  });
}

// With several classes, one thread for each class. Adjacent threads read adjacent classes.
template <class Real>
void segment_sums(Stream stream, const RowsView<Real>& a, std::size_t classes, const Real* slopes,
                  Real* partial) {
  for_each_index(stream, a.segments * classes, [=] STARLING_HOST_DEVICE(std::size_t index) {
    const std::size_t s = index / classes, c = index % classes;
    Real sum = 0;
    for (std::size_t e = a.segment_begin[s]; e < a.segment_begin[s + 1]; ++e)
      sum += a.column_value[e] * slopes[a.row[e] * classes + c];
    partial[index] = sum;
  });
}

}  // namespace

template <class Real>
void row_products(Stream stream, const RowsView<Real>& a, const BatchView& batch,
                  std::size_t classes, const Real* x, Real* scores) {
  if (classes == 1) return row_product(stream, a, batch, x, scores);
  for_each_index(stream, batch.size * classes, [=] STARLING_HOST_DEVICE(std::size_t index) {
    const std::size_t row = batch.row(index / classes), c = index % classes;
    Real sum = 0;
    for (std::size_t e = a.row_begin[row]; e < a.row_begin[row + 1]; ++e)
      sum += a.value[e] * x[a.column[e] * classes + c];
    scores[index] = sum;
  });
}

template <class Real>
void column_products(Stream stream, const RowsView<Real>& a, std::size_t classes,
                     const Real* slopes, Penalty<Real> penalty, Real* partial, Real* gradient) {
  if (classes == 1)
    segment_sums(stream, a, slopes, partial);
  else
    segment_sums(stream, a, classes, slopes, partial);
  for_each_index(stream, a.columns * classes, [=] STARLING_HOST_DEVICE(std::size_t index) {
    const std::size_t j = index / classes, c = index % classes;
    Real sum = 0;
    for (std::size_t s = a.first_segment[j]; s < a.first_segment[j + 1]; ++s)
      sum += partial[s * classes + c];
    gradient[index] = sum + penalty.at(index);
  });
}

// The rows add their terms to the columns in any order. Floating-point sums would then differ from
// run to run, so these sums are integers. No sum of column j exceeds largest_j * total, which
// counts as 2^61. That rounds a term more finely than a double rounds such a sum.
//
// If `total` is not finite, the sums stay 0, and the gradient becomes NaN.
template <class Real>
void batch_products(Stream stream, const RowsView<Real>& a, const BatchView& batch,
                    std::size_t classes, const Real* slopes, const double* total,
                    Penalty<Real> penalty, std::int64_t* sums, Real* gradient) {
  constexpr double kWhole = 0x1p61;
  for_each_warp(stream, batch.size, [=] STARLING_HOST_DEVICE(std::size_t k, Warp warp) {
    const double all = *total;
    if (!(all > 0 && all < HUGE_VAL)) return;
    const std::size_t row = batch.row(k);
    warp.each(a.row_begin[row] * classes, a.row_begin[row + 1] * classes, [&](std::size_t index) {
      const std::size_t e = index / classes, c = index % classes, j = a.column[e];
      const double share = a.value[e] / a.largest[j] * (slopes[k * classes + c] / all);
      add_atomically(&sums[j * classes + c], std::llrint(share * kWhole));
    });
  });
  for_each_index(stream, a.columns * classes, [=] STARLING_HOST_DEVICE(std::size_t index) {
    const double share = static_cast<double>(sums[index]) / kWhole;
    gradient[index] =
        static_cast<Real>(share * *total * a.largest[index / classes]) + penalty.at(index);
    sums[index] = 0;
  });
}

template <class Real>
void gather_rows(Stream stream, const RowsView<Real>& a, const BatchView& batch, std::size_t first,
                 std::size_t count, Real* to) {
  for_each_warp(stream, count, [=] STARLING_HOST_DEVICE(std::size_t k, Warp warp) {
    const std::size_t row = batch.row(first + k);
    Real* const target = to + k * a.columns;
    if (!a.row_begin) {
      const Real* const source = a.value + row * a.columns;
      return warp.each(0, a.columns, [&](std::size_t j) { target[j] = source[j]; });
    }
    warp.each(0, a.columns, [&](std::size_t j) { target[j] = 0; });
    warp.each(a.row_begin[row], a.row_begin[row + 1],
              [&](std::size_t e) { target[a.column[e]] = a.value[e]; });
  });
}

#define STARLING_INSTANCES(Real)                                                                 \
  template void row_products(Stream, const RowsView<Real>&, const BatchView&, std::size_t,       \
                             const Real*, Real*);                                                \
  template void column_products(Stream, const RowsView<Real>&, std::size_t, const Real*,         \
                                Penalty<Real>, Real*, Real*);                                    \
  template void batch_products(Stream, const RowsView<Real>&, const BatchView&, std::size_t,     \
                               const Real*, const double*, Penalty<Real>, std::int64_t*, Real*); \
  template void gather_rows(Stream, const RowsView<Real>&, const BatchView&, std::size_t,        \
                            std::size_t, Real*);
STARLING_INSTANCES(float)
STARLING_INSTANCES(double)
#undef STARLING_INSTANCES

}  // namespace starling::cuda
