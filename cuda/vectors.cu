#include <cmath>
#include <string_view>

#include "cuda/kernels.h"
#include "cuda/launch.h"

namespace starling::cuda {
namespace {

// One warp for each kPartial terms, then one warp for the partial sums.
template <class Term>
void sum_of(Stream stream, std::size_t size, double* partial, double* result, Term term) {
  for_each_warp(stream, partial_sums(size), [=] STARLING_HOST_DEVICE(std::size_t p, Warp warp) {
    const std::size_t begin = p * kPartial;
    const std::size_t end = begin + kPartial < size ? begin + kPartial : size;
    const double found = warp.sum(begin, end, term);
    if (warp.leads()) partial[p] = found;
  });
  for_each_warp(stream, 1, [=] STARLING_HOST_DEVICE(std::size_t, Warp warp) {
    const double found = warp.sum(0, partial_sums(size), [&](std::size_t p) { return partial[p]; });
    if (warp.leads()) *result = found;
  });
}

struct Values {
  const double* of;
  STARLING_HOST_DEVICE double operator()(std::size_t k) const { return of[k]; }
};

template <class Real>
struct SquaresOf {
  const Real *of, *weights;
  STARLING_HOST_DEVICE double operator()(std::size_t k) const {
    const double square = static_cast<double>(of[k]) * static_cast<double>(of[k]);
    return weights ? static_cast<double>(weights[k]) * square : square;
  }
};

template <class Real>
struct SizesOf {
  const Real* of;
  STARLING_HOST_DEVICE double operator()(std::size_t k) const { return std::abs(of[k]); }
};

template <class Real, class Update, bool decoupled>
void update_with(Stream stream, const VectorUpdate<Real>& u, const Real* scale) {
  for (int s = 0; s < Update::kStates; ++s)
    if (!u.states[s]) throw DeviceError("the vectors of the optimizer are not on the device");
  const Real kept = kept_by_decay(u, decoupled);
  for_each_index(stream, u.size, [=] STARLING_HOST_DEVICE(std::size_t k) {
    VectorUpdate<Real> own = u;
    if (scale) own.scale = *scale;
    update_entry<Real, Update, decoupled>(own, kept, k);
  });
}

template <class Real>
struct NamedUpdate {
  std::string_view name;
  void (*run)(Stream, const VectorUpdate<Real>&, const Real*);
};
template <class Real>
constexpr NamedUpdate<Real> kUpdates[] = {
    {"sgd", update_with<Real, SgdUpdate, false>},
    {"momentum", update_with<Real, MomentumUpdate, false>},
    {"nesterov", update_with<Real, NesterovUpdate, false>},
    {"adam", update_with<Real, AdamUpdate, false>},
    {"adamw", update_with<Real, AdamUpdate, true>},
    {"amsgrad", update_with<Real, AmsgradUpdate, false>},
    {"adagrad", update_with<Real, AdagradUpdate, false>},
    {"rmsprop", update_with<Real, RmspropUpdate, false>},
};

}  // namespace

void sum(Stream stream, const double* values, std::size_t size, double* partial, double* sum) {
  sum_of(stream, size, partial, sum, Values{values});
}

template <class Real>
void sum_of_squares(Stream stream, const Real* x, std::size_t size, double* partial, double* sum,
                    const Real* weights) {
  sum_of(stream, size, partial, sum, SquaresOf<Real>{x, weights});
}

template <class Real>
void add_scaled(Stream stream, std::size_t size, Real factor, const Real* x, Real* y,
                const Real* weights) {
  for_each_index(stream, size, [=] STARLING_HOST_DEVICE(std::size_t k) {
    y[k] += (weights ? factor * weights[k] : factor) * x[k];
  });
}

template <class Real>
void scale_by(Stream stream, std::size_t size, const Real* factors, Real* x) {
  for_each_index(stream, size, [=] STARLING_HOST_DEVICE(std::size_t k) { x[k] *= factors[k]; });
}

template <class Real>
void sum_of_sizes(Stream stream, const Real* x, std::size_t size, double* partial, double* sum) {
  sum_of(stream, size, partial, sum, SizesOf<Real>{x});
}

template <class Real>
void drop_units(Stream stream, RandomDraws draws, double p, std::size_t size, Real* mask, Real* x) {
  const Real kept = static_cast<Real>(1 / (1 - p));
  for_each_index(stream, draws.pairs(size), [=] STARLING_HOST_DEVICE(std::size_t pair) {
    draws.visit_pair(pair, size, [&](std::size_t k, double drawn) {
      x[k] *= mask[k] = drawn < p ? Real(0) : kept;
    });
  });
}

template <class Real>
void clip_scale(Stream stream, const double* square, double scale, double most, Real* clipped) {
  for_each_index(stream, 1, [=] STARLING_HOST_DEVICE(std::size_t) {
    const double norm = std::abs(scale) * std::sqrt(*square);
    *clipped = static_cast<Real>(norm > most ? scale * (most / norm) : scale);
  });
}

template <class Real>
void update(Stream stream, const std::string& optimizer, const VectorUpdate<Real>& u,
            const Real* scale) {
  for (const NamedUpdate<Real>& entry : kUpdates<Real>)
    if (entry.name == optimizer) return entry.run(stream, u, scale);
  throw DeviceError("shared.optimizer.kind = \"" + optimizer +
                    "\": does not run on a GPU; set local.device = \"cpu\"");
}

#define STARLING_INSTANCES(Real)                                                                 \
  template void sum_of_squares(Stream, const Real*, std::size_t, double*, double*, const Real*); \
  template void add_scaled(Stream, std::size_t, Real, const Real*, Real*, const Real*);          \
  template void scale_by(Stream, std::size_t, const Real*, Real*);                               \
  template void sum_of_sizes(Stream, const Real*, std::size_t, double*, double*);                \
  template void drop_units(Stream, RandomDraws, double, std::size_t, Real*, Real*);              \
  template void clip_scale(Stream, const double*, double, double, Real*);                        \
  template void update(Stream, const std::string&, const VectorUpdate<Real>&, const Real*);
STARLING_INSTANCES(float)
STARLING_INSTANCES(double)
#undef STARLING_INSTANCES

}  // namespace starling::cuda
