#include "cuda/hessian.h"
#include "cuda/launch.h"

namespace starling::cuda {

template <class Real>
void widen(Stream stream, const Real* from, std::size_t size, double* to) {
  for_each_index(stream, size, [=] STARLING_HOST_DEVICE(std::size_t k) { to[k] = from[k]; });
}

template void widen(Stream, const float*, std::size_t, double*);
template void widen(Stream, const double*, std::size_t, double*);

void row_derivatives(Stream stream, RowLoss loss, const double* labels, const double* offsets,
                     const double* weights, std::size_t count, std::size_t outputs, double* scores,
                     double* second, double* losses) {
  for_each_index(stream, count, [=] STARLING_HOST_DEVICE(std::size_t r) {
    losses[r] =
        weighted_derivatives(loss, labels[r], offsets ? offsets[r] : 0, weights ? weights[r] : 1,
                             scores + r * outputs, second + r, outputs, count);
  });
}

void weigh_rows(Stream stream, const double* rows, std::size_t count, std::size_t columns,
                const double* weights, double* to) {
  for_each_index(stream, count * columns, [=] STARLING_HOST_DEVICE(std::size_t k) {
    to[k] = weights[k / columns] * rows[k];
  });
}

}  // namespace starling::cuda
