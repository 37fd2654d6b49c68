#include <cmath>

#include "cuda/kernels.h"
#include "cuda/launch.h"

namespace starling::cuda {
namespace {

// (z - b)^2 / 2
struct SquaredLoss {
  template <class Real>
  STARLING_HOST_DEVICE static Real value(Real z, Real b) {
    return (z - b) * (z - b) / 2;
  }
  template <class Real>
  STARLING_HOST_DEVICE static Real slope(Real z, Real b) {
    return z - b;
  }
};

// log(1 + exp(-s z)) with s = 2 label - 1. The argument of exp is never positive, to avoid
// overflow.
struct LogisticLoss {
  template <class Real>
  STARLING_HOST_DEVICE static Real value(Real z, Real label) {
    const Real margin = (2 * label - 1) * z;
    return std::log1p(std::exp(margin > 0 ? -margin : margin)) + (margin > 0 ? Real(0) : -margin);
  }
  template <class Real>
  STARLING_HOST_DEVICE static Real slope(Real z, Real label) {
    const Real s = 2 * label - 1, margin = s * z;
    const Real e = std::exp(margin > 0 ? -margin : margin);
    return -s * (margin >= 0 ? e / (1 + e) : 1 / (1 + e));
  }
};

struct Relu {
  template <class Real>
  STARLING_HOST_DEVICE static Real value(Real z) {
    return z > 0 ? z : Real(0);
  }
  template <class Real>
  STARLING_HOST_DEVICE static Real slope(Real z) {
    return z > 0 ? Real(1) : Real(0);
  }
};

struct Tanh {
  template <class Real>
  STARLING_HOST_DEVICE static Real value(Real z) {
    return std::tanh(z);
  }
  template <class Real>
  STARLING_HOST_DEVICE static Real slope(Real z) {
    const Real t = std::tanh(z);
    return 1 - t * t;
  }
};

// z Phi(z), where Phi is the distribution function of N(0, 1)
struct Gelu {
  template <class Real>
  STARLING_HOST_DEVICE static Real normal(Real z) {
    return std::erfc(-z * Real(0.7071067811865476)) / 2;
  }
  template <class Real>
  STARLING_HOST_DEVICE static Real value(Real z) {
    return z * normal(z);
  }
  template <class Real>
  STARLING_HOST_DEVICE static Real slope(Real z) {
    return normal(z) + z * Real(0.3989422804014327) * std::exp(-z * z / 2);
  }
};

template <class Loss, class Real>
void linear(Stream stream, const RowsView<Real>& a, const BatchView& batch, Real share,
            Real* scores, double* losses) {
  for_each_index(stream, batch.size, [=] STARLING_HOST_DEVICE(std::size_t k) {
    const Real z = scores[k], label = static_cast<Real>(a.label[batch.row(k)]);
    if (losses) losses[k] = Loss::value(z, label);
    scores[k] = Loss::slope(z, label) * share;
  });
}

template <class Real>
void weighted(Stream stream, RowLoss loss, const RowsView<Real>& a, const BatchView& batch,
              Real share, Real* scores, double* losses) {
  for_each_index(stream, batch.size, [=] STARLING_HOST_DEVICE(std::size_t k) {
    const std::size_t row = batch.row(k);
    double z = scores[k];
    const double value = weighted_derivatives(loss, a.label[row], a.offset ? a.offset[row] : 0,
                                              a.weight ? a.weight[row] : 1, &z, nullptr);
    if (losses) losses[k] = value;
    scores[k] = static_cast<Real>(z) * share;
  });
}

// Returns log sum_c exp(z_c) - z_label. Replaces z by share (softmax(z) - e_label).
template <class Real>
STARLING_HOST_DEVICE double cross_entropy(const Warp& warp, std::size_t classes, std::size_t label,
                                          Real share, Real* z) {
  const Real own = z[label];
  const Real highest = warp.most(0, classes, z[0], [&](std::size_t c) { return z[c]; });
  const Real total =
      warp.sum(0, classes, [&](std::size_t c) -> Real { return std::exp(z[c] - highest); });
  warp.each(0, classes, [&](std::size_t c) {
    z[c] = (std::exp(z[c] - highest) / total - (c == label ? 1 : 0)) * share;
  });
  return std::log(total) + (highest - own);
}

// Returns |z - e_label|^2 / 2. Replaces z by share (z - e_label).
template <class Real>
STARLING_HOST_DEVICE double squared(const Warp& warp, std::size_t classes, std::size_t label,
                                    Real share, Real* z) {
  const double sum = warp.sum(0, classes, [&](std::size_t c) -> double {
    const Real residual = z[c] - (c == label ? 1 : 0);
    return residual * residual;
  });
  warp.each(0, classes, [&](std::size_t c) { z[c] = (z[c] - (c == label ? 1 : 0)) * share; });
  return sum / 2;
}

template <class Kind, class Real>
void biased(Stream stream, std::size_t count, std::size_t units, const Real* bias, Real* z,
            Real* a) {
  for_each_index(stream, count * units, [=] STARLING_HOST_DEVICE(std::size_t k) {
    if (bias) z[k] += bias[k % units];
    if (a) a[k] = Kind::value(z[k]);
  });
}

template <class Kind, class Real>
void scale_slopes(Stream stream, std::size_t size, const Real* slope, Real* z) {
  for_each_index(stream, size,
                 [=] STARLING_HOST_DEVICE(std::size_t k) { z[k] = Kind::slope(z[k]) * slope[k]; });
}

}  // namespace

template <class Real>
void linear_losses(Stream stream, RowLoss loss, const RowsView<Real>& a, const BatchView& batch,
                   Real share, Real* scores, double* losses) {
  if (!(loss == RowLoss::squared || loss == RowLoss::logistic) || a.offset || a.weight)
    return weighted(stream, loss, a, batch, share, scores, losses);
  if (loss == RowLoss::squared) return linear<SquaredLoss>(stream, a, batch, share, scores, losses);
  linear<LogisticLoss>(stream, a, batch, share, scores, losses);
}

template <class Real>
void class_losses(Stream stream, ClassLoss loss, const RowsView<Real>& a, const BatchView& batch,
                  std::size_t first, std::size_t count, std::size_t classes, Real share, Real* z,
                  double* losses) {
  for_each_warp(stream, count, [=] STARLING_HOST_DEVICE(std::size_t k, Warp warp) {
    const auto label = static_cast<std::size_t>(a.label[batch.row(first + k)]);
    const double weight = a.weight ? a.weight[batch.row(first + k)] : 1;
    const Real own_share = share * static_cast<Real>(weight);
    Real* row = z + k * classes;
    const double value = loss == ClassLoss::squared
                             ? squared(warp, classes, label, own_share, row)
                             : cross_entropy(warp, classes, label, own_share, row);
    if (losses && warp.leads()) losses[first + k] = weight * value;
  });
}

template <class Real>
void add_bias(Stream stream, ActivationKind kind, std::size_t count, std::size_t units,
              const Real* bias, Real* z, Real* a) {
  switch (kind) {
    case ActivationKind::relu:
      return biased<Relu>(stream, count, units, bias, z, a);
    case ActivationKind::tanh:
      return biased<Tanh>(stream, count, units, bias, z, a);
    case ActivationKind::gelu:
      return biased<Gelu>(stream, count, units, bias, z, a);
  }
}

template <class Real>
void activation_slopes(Stream stream, ActivationKind kind, std::size_t size, const Real* slope,
                       Real* z) {
  switch (kind) {
    case ActivationKind::relu:
      return scale_slopes<Relu>(stream, size, slope, z);
    case ActivationKind::tanh:
      return scale_slopes<Tanh>(stream, size, slope, z);
    case ActivationKind::gelu:
      return scale_slopes<Gelu>(stream, size, slope, z);
  }
}

#define STARLING_INSTANCES(Real)                                                               \
  template void linear_losses(Stream, RowLoss, const RowsView<Real>&, const BatchView&, Real,  \
                              Real*, double*);                                                 \
  template void class_losses(Stream, ClassLoss, const RowsView<Real>&, const BatchView&,       \
                             std::size_t, std::size_t, std::size_t, Real, Real*, double*);     \
  template void add_bias(Stream, ActivationKind, std::size_t, std::size_t, const Real*, Real*, \
                         Real*);                                                               \
  template void activation_slopes(Stream, ActivationKind, std::size_t, const Real*, Real*);
STARLING_INSTANCES(float)
STARLING_INSTANCES(double)
#undef STARLING_INSTANCES

}  // namespace starling::cuda
