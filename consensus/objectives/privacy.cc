#include "consensus/objectives/privacy.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <numbers>

#include "consensus/objectives/objective.h"

namespace starling::objectives {
namespace {

double sampling_rate(std::uint64_t batch, std::uint64_t rows) {
  return batch < rows ? static_cast<double>(batch) / static_cast<double>(rows) : 1;
}

double unit_interval(std::uint64_t word) { return static_cast<double>(word >> 11) * 0x1p-53; }

// Of one gradient:  log(sum_k C(a, k) (1 - q)^(a - k) q^k exp(k (k - 1) / (2 noise^2))) / (a - 1)
double renyi_divergence(double noise, double q, int a) {
  if (q == 1) return a / (2 * noise * noise);
  double binomial = a * std::log1p(-q), sum = binomial;  // both are logarithms
  for (int k = 1; k <= a; ++k) {
    binomial += std::log((a - k + 1.0) / k * q / (1 - q));
    const double term = binomial + k * (k - 1.0) / (2 * noise * noise);
    sum = std::max(sum, term) + std::log1p(std::exp(-std::abs(sum - term)));
  }
  return sum / (a - 1);
}

}  // namespace

template <class Real>
void PrivateGradients::compute(Objective& objective, const Real* x, std::uint64_t draw,
                               std::uint64_t batch, Real* gradient) const {
  if (batch == 0) throw ObjectiveError("a gradient of all rows would not be private");
  const std::uint64_t d = objective.dimension(), rows = objective.rows();
  const double q = sampling_rate(batch, rows);
  std::vector<std::uint64_t> words(rows + 2 * d);
  source_(draw, words);
  std::vector<double> sum(d);
  for (std::uint64_t k = 0; k < d; ++k)  // Box-Muller
    sum[k] = settings_.noise * settings_.clip *
             std::sqrt(-2 * std::log1p(-unit_interval(words[rows + k]))) *
             std::cos(2 * std::numbers::pi * unit_interval(words[rows + d + k]));
  for (std::uint64_t row = 0; row < rows; ++row) {
    if (unit_interval(words[row]) >= q) continue;
    objective.stochastic_gradient(x, 0, row, 1, gradient);
    double square = 0;
    for (const double g : std::span(gradient, d)) square += g * g;
    if (!std::isfinite(square)) continue;  // no noise could hide this row
    const double factor = settings_.clip / std::max(settings_.clip, std::sqrt(square));
    for (std::uint64_t k = 0; k < d; ++k) sum[k] += factor * gradient[k];
  }
  for (std::uint64_t k = 0; k < d; ++k)
    gradient[k] = static_cast<Real>(sum[k] / static_cast<double>(std::min(batch, rows)));
}

template void PrivateGradients::compute(Objective&, const float*, std::uint64_t, std::uint64_t,
                                        float*) const;
template void PrivateGradients::compute(Objective&, const double*, std::uint64_t, std::uint64_t,
                                        double*) const;

double privacy_epsilon(const PrivacySettings& settings, std::uint64_t batch, std::uint64_t rows,
                       std::uint64_t gradients) {
  const PrivacySpending spent{settings.noise, batch, rows, gradients};
  return privacy_epsilon({&spent, 1}, settings.delta);
}

double privacy_epsilon(std::span<const PrivacySpending> spent, double delta) {
  if (std::ranges::all_of(spent, [](const auto& part) { return part.gradients == 0; })) return 0;
  double least = std::numeric_limits<double>::infinity();
  for (int a = 2; a <= 1024; a += 1 + a / 64) {
    double divergence = 0;
    for (const PrivacySpending& part : spent)
      divergence += static_cast<double>(part.gradients) *
                    renyi_divergence(part.noise, sampling_rate(part.batch, part.rows), a);
    least = std::min(least, divergence + std::log1p(-1.0 / a) - std::log(delta * a) / (a - 1));
  }
  return std::max(least, 0.0);
}

}  // namespace starling::objectives
