#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "modules.h"

namespace starling::objectives {

class Objective;

// The section [shared.privacy] (consensus/program/settings.h).
struct PrivacySettings {
  double noise = 0, clip = 1, delta = 1e-5;

  bool on() const { return noise > 0; }

  template <class Keys>
  void list_keys(Keys& key) {
    key("noise", noise,
        "differential privacy: deviation of the noise, as a multiple of clip; 0: off");
    key("clip", clip, "largest norm of the gradient of one row").above(0);
    key("delta", delta, "the delta for which the summary reports epsilon").above(0, 0.5);
  }
};

// Fills the words with random bits for the gradient with this number. A node that knows the bits
// can remove the noise.
using NoiseSource = std::function<void(std::uint64_t draw, std::span<std::uint64_t> words)>;

// The gradient of DP-SGD. Each of the m rows takes part with probability q = min(1, batch / m).
//
//   (sum_s g_s min(1, clip / |g_s|) + N(0, (noise clip)^2 I)) / (q m),      g_s: gradient of row s
//
// Requires  the first m mini-batches of one row are the m rows, as in all built-in objectives.
// Source    [AbadiEtAl2016].
class PrivateGradients {
 public:
  PrivateGradients(const PrivacySettings& settings, NoiseSource source)
      : settings_(settings), source_(std::move(source)) {}

  template <class Real>
  void compute(Objective& objective, const Real* x, std::uint64_t draw, std::uint64_t batch,
               Real* gradient) const;

 private:
  PrivacySettings settings_;
  NoiseSource source_;
};

// The epsilon with which this number of gradients is (epsilon, delta)-private for each row.
//
// Source    Renyi divergences [MironovTalwarZhang2019], converted by [BalleEtAl2020].
double privacy_epsilon(const PrivacySettings& settings, std::uint64_t batch, std::uint64_t rows,
                       std::uint64_t gradients);

// Gradients with the same noise and the same sampling.
struct PrivacySpending {
  double noise = 0;
  std::uint64_t batch = 0, rows = 0, gradients = 0;
};
// The epsilon of all these gradients together.
double privacy_epsilon(std::span<const PrivacySpending> spent, double delta);

}  // namespace starling::objectives
