#include "consensus/algorithms/convergence_rate.h"

#include <algorithm>
#include <cmath>

#include "topology/dense.h"

namespace starling::algorithms {

ModeMatrix mode_matrix(int size, std::initializer_list<double> entries) {
  ModeMatrix m(size, size);
  auto entry = entries.begin();
  for (int i = 0; i < size; ++i)
    for (int j = 0; j < size; ++j) m(i, j) = *entry++;
  return m;
}

ModeMatrix mode_matrix(const Combination& next_1, const Combination& next_2,
                       const Combination& next_3) {
  ModeMatrix m(3, 3);
  m << next_1, next_2, next_3;
  return m;
}

LocalPath local_path(const RunParameters& a, double l) {
  LocalPath path;
  for (int step = 0; step < a.local_steps; ++step) {
    path.shifted += path.kept;
    path.kept *= 1 - a.step_size * l;
  }
  return path;
}

namespace {

double spectral_radius(const ModeMatrix& m) {
  if (m.rows() == 1) return std::abs(m(0, 0));
  if (m.rows() == 2) {
    const double half = (m(0, 0) + m(1, 1)) / 2, det = m(0, 0) * m(1, 1) - m(0, 1) * m(1, 0);
    const double square = half * half - det;
    return square < 0 ? std::sqrt(det) : std::abs(half) + std::sqrt(square);
  }
  return std::abs(largest_eigenpair(m).value);
}

}  // namespace

double rate_per_step(const StepModes& modes, const RunParameters& parameters) {
  constexpr int kHessian = 9, kMix = 5;  // the worst modes are at or near the ends
  const double top = parameters.constants.smoothness, least = parameters.constants.strong_convexity;
  double rate = parameters.mix.contraction > modes.weakest_mix ? 1 : 0;
  for (int i = 0; i < kHessian; ++i) {
    const double l = least * std::pow(top / least, i / double{kHessian - 1});
    const ModeMatrix mean = modes.step(parameters, 1, l);
    const Eigen::Index states = mean.rows() - 1;
    rate = std::max(rate, spectral_radius(mean.topLeftCorner(states, states)));
    for (int j = 0; j < kMix; ++j) {
      const double w =
          parameters.mix.low + (parameters.mix.high - parameters.mix.low) * j / double{kMix - 1};
      rate = std::max(rate, spectral_radius(modes.step(parameters, w, l)));
    }
  }
  return rate;
}

}  // namespace starling::algorithms
