#pragma once

#include <cmath>
#include <cstddef>

#include "consensus/kernels/host_device.h"
#include "modules.h"

namespace starling::objectives {

// The CPU and the GPU share this file, so it is C++20.

// The loss of one row with scores z_c = a.w_c:
//
//   logistic       log(1 + exp(-b z)),  b = 2 label - 1; a label between 0 and 1 mixes both
//   squared        (z - label)^2 / 2
//   cross_entropy  log sum_c exp(z_c) - z_label
//   poisson        exp(z) - label - label (z - log label): half the deviance
//   tweedie        half the deviance with the mean exp(z) and the variance mean^shape, for a shape
//                  above 1 and up to 2, which is the gamma distribution
//   huber          as squared while |z - label| <= shape, and linear from there on
//   squared_hinge  max(0, 1 - b z)^2
struct RowLoss {
  enum Kind { logistic, squared, cross_entropy, poisson, tweedie, huber, squared_hinge };

  STARLING_HOST_DEVICE constexpr RowLoss(Kind of = squared, double its_shape = 1)
      : kind(of), shape(its_shape) {}
  STARLING_HOST_DEVICE constexpr bool operator==(Kind other) const { return kind == other; }
  constexpr bool has_log_link() const { return kind == poisson || kind == tweedie; }
  // A negative log likelihood without an unknown shape, as standard errors need it.
  constexpr bool is_likelihood() const { return kind <= poisson; }

  Kind kind;
  double shape;
};

// The pairs (c, e) of outputs with e <= c, in the order of a lower triangle's rows.
STARLING_HOST_DEVICE inline std::size_t triangle(std::size_t size) { return size * (size + 1) / 2; }

// linear + log(1 + rest). Many of these add up with a single logarithm.
struct SplitLoss {
  double linear = 0, rest = 0;

  STARLING_HOST_DEVICE double value() const { return linear + std::log1p(rest); }
  void add(const SplitLoss& more) {
    if (rest > 1e100) *this = {value(), 0};
    linear += more.linear;
    rest += more.rest + rest * more.rest;
  }
};

STARLING_HOST_DEVICE inline SplitLoss cross_entropy_derivatives(std::size_t label,
                                                                std::size_t classes, double* z,
                                                                double* second,
                                                                std::size_t stride) {
  std::size_t best = 0;
  for (std::size_t c = 1; c < classes; ++c) best = z[c] > z[best] ? c : best;
  const double highest = z[best], behind = highest - z[label];
  double rest = 0;
  for (std::size_t c = 0; c < classes; ++c) {
    z[c] = std::exp(z[c] - highest);
    if (c != best) rest += z[c];
  }
  for (std::size_t c = 0; c < classes; ++c) z[c] /= 1 + rest;
  const double not_best = rest / (1 + rest);  // 1 - z[best] would lose its digits
  for (std::size_t c = 0; second && c < classes; ++c) {
    for (std::size_t e = 0; e < c; ++e) second[(triangle(c) + e) * stride] = -z[c] * z[e];
    second[(triangle(c) + c) * stride] = z[c] * (c == best ? not_best : 1 - z[c]);
  }
  z[label] = label == best ? -not_best : z[label] - 1;
  return {behind, rest};
}

// With the excess e of z over log label, both terms are near 0 where the row fits, and keep their
// digits.
STARLING_HOST_DEVICE inline double tweedie_derivatives(double power, double label, double* z,
                                                       double* second) {
  const double up = 2 - power, down = power - 1;
  if (label == 0) {
    *z = std::exp(up * *z);
    if (second) *second = up * *z;
    return *z / up;
  }
  const double level = std::log(label), excess = *z - level;
  const double unit = up > 0 ? std::exp(up * level) : 1;
  const double above = up > 0 ? std::expm1(up * excess) : 0, below = std::expm1(-down * excess);
  *z = unit * (above - below);
  if (second) *second = unit * (up * (1 + above) + down * (1 + below));
  return unit * ((up > 0 ? above / up : excess) + below / down);
}

// Returns the loss at the scores z, and replaces them by its first derivatives. Unless `second` is
// null, second[k * stride] receives the second derivative for pair k of the outputs.
STARLING_HOST_DEVICE inline SplitLoss loss_derivatives(RowLoss loss, double label,
                                                       std::size_t outputs, double* z,
                                                       double* second, std::size_t stride) {
  if (loss == RowLoss::cross_entropy)
    return cross_entropy_derivatives(static_cast<std::size_t>(label), outputs, z, second, stride);
  if (loss == RowLoss::squared) {
    *z -= label;
    if (second) *second = 1;
    return {*z * *z / 2, 0};
  }
  if (loss == RowLoss::poisson) {
    constexpr double kCancels = 0.05;  // a smaller excess; other branches would be mispredicted
    const double mean = std::exp(*z);
    const double excess = *z - std::log(label + static_cast<double>(label == 0));
    *z = std::fabs(excess) < kCancels && label > 0 ? label * std::expm1(excess) : mean - label;
    if (second) *second = mean;
    return {*z - label * excess, 0};
  }
  if (loss == RowLoss::tweedie) return {tweedie_derivatives(loss.shape, label, z, second), 0};
  if (loss == RowLoss::huber) {
    const double error = *z - label;
    *z = error > loss.shape ? loss.shape : error < -loss.shape ? -loss.shape : error;
    if (second) *second = *z == error ? 1 : 0;
    return {*z * (error - *z / 2), 0};
  }
  if (loss == RowLoss::squared_hinge) {
    const double side = 2 * label - 1, inside = 1 - side * *z;
    const double lack = (inside + std::fabs(inside)) / 2;
    *z = -2 * side * lack;
    if (second) *second = lack > 0 ? 2 : 0;
    return {lack * lack, 0};
  }
  if (label > 0 && label < 1) {
    const double e = std::exp(-std::fabs(*z)), likely = 1 / (1 + e);
    const double linear = *z > 0 ? (1 - label) * *z : -label * *z;
    *z = (*z > 0 ? likely : e * likely) - label;
    if (second) *second = e * likely * likely;
    return {linear, e};
  }
  const double sign = 2 * label - 1, margin = sign * *z;
  const double e = std::exp(-std::fabs(margin)), likely = 1 / (1 + e);
  *z = -sign * likely *
       (e + static_cast<double>(margin < 0) * (1 - e));  // a branch would often be mispredicted
  if (second) *second = e * likely * likely;
  return {(std::fabs(margin) - margin) / 2, e};
}

// The same for a row with an offset of its first score, and a weight.
STARLING_HOST_DEVICE inline double weighted_derivatives(RowLoss loss, double label, double offset,
                                                        double weight, double* z, double* second,
                                                        std::size_t outputs = 1,
                                                        std::size_t stride = 1) {
  *z += offset;
  const double value = loss_derivatives(loss, label, outputs, z, second, stride).value();
  for (std::size_t c = 0; c < outputs; ++c) z[c] *= weight;
  for (std::size_t pair = 0; second && pair < triangle(outputs); ++pair)
    second[pair * stride] *= weight;
  return weight * value;
}

}  // namespace starling::objectives
