#include "cuda/hessian_model.h"

#include <algorithm>

#include "cuda/hessian.h"

namespace starling::cuda {

// BLAS reads a matrix that is stored row by row as its transpose. So its upper triangle of a block
// is the lower one, which is all that finish_derivatives() reads.
template <class Real>
RowSums sums_on_device(Device& device, const RowsView<Real>& rows, RowLoss loss,
                       std::size_t outputs, const starling_derivatives& wanted) {
  constexpr std::size_t kBlockValues = 1 << 22, kMostBlockRows = 1 << 14;
  constexpr Transpose kAsIs = Transpose::no, kTransposed = Transpose::yes;
  const std::size_t d = rows.columns, stride = gram_stride(d), pairs = triangle(outputs);
  const std::size_t block = std::clamp<std::size_t>(kBlockValues / (d + pairs), 1, kMostBlockRows);
  const Stream stream = device.stream();
  RowSums sums(d, outputs, wanted.hessian != nullptr);
  Buffer<Real> gathered(device);
  Buffer<double> x(device), basis(device), plain(device), in_basis(device), weighted(device),
      scores(device), second(device), losses(device), gradient(device), blocks(device),
      partial(device), total(device);
  x.assign(wanted.x, d * outputs);
  gradient.assign(sums.gradient.data(), sums.gradient.size());
  if (wanted.hessian)
    device.clear(blocks.reserve(sums.blocks.size()), sums.blocks.size() * sizeof(double));
  if (wanted.basis) basis.assign(wanted.basis, d * d);
  losses.reserve(rows.rows);

  for (std::size_t first = 0; first < rows.rows; first += block) {
    const std::size_t m = std::min(block, rows.rows - first);
    gather_rows(stream, rows, {rows.rows, nullptr}, first, m, gathered.reserve(m * d));
    widen(stream, gathered.data(), m * d, plain.reserve(m * d));
    const double* a = plain.data();
    device.multiply(kAsIs, kAsIs, outputs, m, d, x.data(), outputs, a, d, 0.0,
                    scores.reserve(m * outputs), outputs);
    row_derivatives(stream, loss, rows.label + first, rows.offset ? rows.offset + first : nullptr,
                    rows.weight ? rows.weight + first : nullptr, m, outputs, scores.data(),
                    second.reserve(m * pairs), losses.data() + first);
    if (wanted.basis) {
      device.multiply(kAsIs, kAsIs, d, m, d, basis.data(), d, a, d, 0.0, in_basis.reserve(m * d),
                      d);
      a = in_basis.data();
    }
    device.multiply(kAsIs, kTransposed, outputs, d, m, scores.data(), outputs, a, d, 1.0,
                    gradient.data(), outputs);
    for (std::size_t pair = 0; wanted.hessian && pair < pairs; ++pair) {
      weigh_rows(stream, a, m, d, second.data() + pair * m, weighted.reserve(m * d));
      device.add_symmetric_product(d, m, weighted.data(), a, blocks.data() + pair * d * stride,
                                   stride);
    }
  }

  sum(stream, losses.data(), rows.rows, partial.reserve(partial_sums(rows.rows)), total.reserve(1));
  device.download(&sums.loss, total.data(), sizeof(double));
  device.download(sums.gradient.data(), gradient.data(), sums.gradient.size() * sizeof(double));
  if (wanted.hessian)
    device.download(sums.blocks.data(), blocks.data(), sums.blocks.size() * sizeof(double));
  return sums;
}

template RowSums sums_on_device(Device&, const RowsView<float>&, RowLoss, std::size_t,
                                const starling_derivatives&);
template RowSums sums_on_device(Device&, const RowsView<double>&, RowLoss, std::size_t,
                                const starling_derivatives&);

}  // namespace starling::cuda
