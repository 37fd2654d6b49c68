#pragma once

// The update rules of the optimizers, for one coordinate and for a vector. C++20, so that the CPU's
// loop and the GPU's kernel share the code.

#include <cmath>
#include <cstddef>
#include <limits>

#include "consensus/kernels/host_device.h"
#include "modules.h"

namespace starling::optimizers {

// The factors of one update, the same for all coordinates; t = 1, 2, ... counts the updates.
template <class Real>
struct UpdateFactors {
  Real step_size, momentum, beta_1, beta_2, epsilon;
  Real unbias_1, root_unbias_2;  // 1 - beta_1^t, sqrt(1 - beta_2^t)
};

// x -= eta g
struct SgdUpdate {
  static constexpr int kStates = 0;
  template <class Real>
  STARLING_HOST_DEVICE static void apply(const UpdateFactors<Real>& c, Real g, Real& x, Real*) {
    x -= c.step_size * g;
  }
};

// m = b m + g,  x -= eta m
struct MomentumUpdate {
  static constexpr int kStates = 1;
  template <class Real>
  STARLING_HOST_DEVICE static void apply(const UpdateFactors<Real>& c, Real g, Real& x, Real* s) {
    s[0] = c.momentum * s[0] + g;
    x -= c.step_size * s[0];
  }
};

// m = b m + g,  x -= eta (g + b m)
struct NesterovUpdate {
  static constexpr int kStates = 1;
  template <class Real>
  STARLING_HOST_DEVICE static void apply(const UpdateFactors<Real>& c, Real g, Real& x, Real* s) {
    s[0] = c.momentum * s[0] + g;
    x -= c.step_size * (g + c.momentum * s[0]);
  }
};

// v += g^2,  x -= eta g / (sqrt v + eps)
struct AdagradUpdate {
  static constexpr int kStates = 1;
  template <class Real>
  STARLING_HOST_DEVICE static void apply(const UpdateFactors<Real>& c, Real g, Real& x, Real* s) {
    s[0] = s[0] + g * g;
    x -= c.step_size * g / (std::sqrt(s[0]) + c.epsilon);
  }
};

// v = r v + (1 - r) g^2,  x -= eta g / (sqrt v + eps);  r = beta_2
struct RmspropUpdate {
  static constexpr int kStates = 1;
  template <class Real>
  STARLING_HOST_DEVICE static void apply(const UpdateFactors<Real>& c, Real g, Real& x, Real* s) {
    s[0] = c.beta_2 * s[0] + (1 - c.beta_2) * (g * g);
    x -= c.step_size * g / (std::sqrt(s[0]) + c.epsilon);
  }
};

// m = b1 m + (1 - b1) g,  v = b2 v + (1 - b2) g^2
// x -= eta (m / (1 - b1^t)) / (sqrt(v / (1 - b2^t)) + eps)
struct AdamUpdate {
  static constexpr int kStates = 2;
  template <class Real>
  STARLING_HOST_DEVICE static void apply(const UpdateFactors<Real>& c, Real g, Real& x, Real* s) {
    s[0] = c.beta_1 * s[0] + (1 - c.beta_1) * g;
    s[1] = c.beta_2 * s[1] + (1 - c.beta_2) * (g * g);
    x -= c.step_size / c.unbias_1 * s[0] / (std::sqrt(s[1]) / c.root_unbias_2 + c.epsilon);
  }
};

// Adam with the largest v so far, so that its steps never grow again.
struct AmsgradUpdate {
  static constexpr int kStates = 3;
  template <class Real>
  STARLING_HOST_DEVICE static void apply(const UpdateFactors<Real>& c, Real g, Real& x, Real* s) {
    s[0] = c.beta_1 * s[0] + (1 - c.beta_1) * g;
    s[1] = c.beta_2 * s[1] + (1 - c.beta_2) * (g * g);
    s[2] = s[1] > s[2] ? s[1] : s[2];
    x -= c.step_size / c.unbias_1 * s[0] / (std::sqrt(s[2]) / c.root_unbias_2 + c.epsilon);
  }
};

// One update of a whole vector, with clipping, weight decay and a correction against drift.
//
//   g_k = scale gradient_k, clipped to [-bound, bound]
//   weight decay: g_k += decay from_k; decoupled (AdamW): from_k shrinks instead
//   to_k = update(from_k, g_k, states_k) - share shift_k
template <class Real>
struct VectorUpdate {
  UpdateFactors<Real> factors;
  const Real* from;
  const Real* gradient;
  const Real* shift;  // may be null
  Real share;
  Real scale, bound, decay;
  Real* states[3];
  Real* to;
  std::size_t size;
};

// Coordinate k. kept: the result of kept_by_decay().
template <class Real, class Update, bool decoupled>
STARLING_HOST_DEVICE inline void update_entry(const VectorUpdate<Real>& u, Real kept,
                                              std::size_t k) {
  Real x = u.from[k], g = u.scale * u.gradient[k];
  g = g < -u.bound ? -u.bound : g > u.bound ? u.bound : g;
  if constexpr (decoupled)
    x *= kept;
  else
    g += u.decay * x;
  Real states[3];
  for (int s = 0; s < Update::kStates; ++s) states[s] = u.states[s][k];
  Update::apply(u.factors, g, x, states);
  for (int s = 0; s < Update::kStates; ++s) u.states[s][k] = states[s];
  u.to[k] = u.shift ? x - u.share * u.shift[k] : x;
}

// The factor by which decoupled weight decay shrinks x.
template <class Real>
Real kept_by_decay(const VectorUpdate<Real>& u, bool decoupled) {
  return decoupled ? 1 - u.factors.step_size * u.decay : Real(1);
}

// Sets the factors of update number t = 1, 2, ... from the settings of the optimizer.
template <class Real, class Settings>
void set_numbers(VectorUpdate<Real>& u, const Settings& o, double t) {
  u.factors.momentum = static_cast<Real>(o.momentum);
  u.factors.beta_1 = static_cast<Real>(o.beta_1);
  u.factors.beta_2 = static_cast<Real>(o.beta_2);
  u.factors.epsilon = static_cast<Real>(o.epsilon);
  u.factors.unbias_1 = static_cast<Real>(1 - std::pow(o.beta_1, t));
  u.factors.root_unbias_2 = static_cast<Real>(std::sqrt(1 - std::pow(o.beta_2, t)));
  u.bound =
      o.clip_value > 0 ? static_cast<Real>(o.clip_value) : std::numeric_limits<Real>::infinity();
  u.decay = static_cast<Real>(o.weight_decay);
}

}  // namespace starling::optimizers
