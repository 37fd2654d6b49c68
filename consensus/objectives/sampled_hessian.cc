#include "consensus/objectives/sampled_hessian.h"

#include "consensus/kernels/product.h"
#include "consensus/objectives/linear_derivatives.h"

namespace starling::objectives {

namespace {

// Replaces the scores of a row by the second derivative of its loss along each of them.
void to_curvatures(RowLoss loss, double label, std::span<double> z) {
  double second = 0;
  loss_derivatives(loss, label, z.size(), z.data(), z.size() == 1 ? &second : nullptr, 1);
  if (z.size() == 1) {
    z[0] = second;
    return;
  }
  z[static_cast<std::size_t>(label)] += 1;
  for (double& chance : z) chance = std::max(chance * (1 - chance), 0.0);
}

}  // namespace

SampledHessians::SampledHessians(const DataRows& rows, RowLoss loss, double l2, const double* x,
                                 double wanted)
    : rows_(rows),
      outputs_(loss == RowLoss::cross_entropy ? rows.classes() : 1),
      l2_(l2),
      wanted_(wanted),
      curvatures_(loss == RowLoss::squared ? std::vector<double>(rows.count())
                                           : rows.scores(x, outputs_)) {
  for (std::uint64_t row = 0; row < rows.count(); ++row) {
    const std::span z(&curvatures_[row * outputs_], outputs_);
    z[0] += rows.offset(row);
    to_curvatures(loss, rows.label(row), z);
    for (double& curvature : z) curvature *= rows.weight(row);
  }
  if (rows.sparse() || wanted >= static_cast<double>(rows.count())) return;
  squares_.resize(rows.count());
  in_ranges(rows.count(), rows.work(rows.count()), [&](std::size_t begin, std::size_t end) {
    std::vector<double> room(rows.columns());
    for (std::size_t row = begin; row < end; ++row) {
      const double* const a = rows.values(row, room.data());
      row_blocks().dots(&a, 1, rows.columns(), a, &squares_[row]);
    }
  });
}

SampledHessians::Sample SampledHessians::draw(std::size_t output) const {
  Sample sample{{}, std::vector<double>(rows_.count())};
  for (std::uint64_t row = 0; row < rows_.count(); ++row)
    sample.weights[row] = curvatures_[row * outputs_ + output];
  if (rows_.sparse()) return sample;
  const double total = dot_in_order(squares_.data(), sample.weights.data(), squares_.size());
  SplitMix64 random(1);
  for (std::uint64_t row = 0; row < rows_.count(); ++row) {
    const double chance =
        squares_.empty() ? 1 : std::min(wanted_ / total * squares_[row] * sample.weights[row], 1.0);
    if (!(random.uniform() < chance)) continue;
    sample.rows.push_back(row);
    sample.weights[row] /= chance;
  }
  return sample;
}

std::vector<double> SampledHessians::diagonal(std::size_t output) const {
  const auto [rows, weights] = draw(output);
  std::vector<double> sums(rows_.columns()), room(rows_.columns());
  for (const std::uint64_t row : rows) {
    const double* const a = rows_.values(row, room.data());
    const double weight = weights[row] / static_cast<double>(rows_.count());
    for (std::size_t j = 0; j < sums.size(); ++j) sums[j] += weight * a[j] * a[j];
  }
  return sums;
}

// H is S^T S for the weighted rows S, which come in blocks.
std::vector<float> SampledHessians::times(std::size_t output, const double* units,
                                          const std::vector<float>& w) const {
  constexpr std::size_t kBlockRows = 240;
  const auto [rows, weights] = draw(output);
  const std::size_t d = rows_.columns(), k = w.size() / d;
  const auto multiples = [](std::size_t count, std::size_t step) {
    std::vector<std::size_t> places(count);
    for (std::size_t i = 0; i < count; ++i) places[i] = i * step;
    return places;
  };
  const auto in_line = multiples(std::max(d, k), 1), of_s = multiples(kBlockRows, d),
             of_t = multiples(kBlockRows, k);
  std::vector<float> s(kBlockRows * d), t(kBlockRows * k), result(k * d);
  std::vector<double> room(d);
  for (std::size_t first = 0; first < rows.size(); first += kBlockRows) {
    const std::size_t count = std::min(kBlockRows, rows.size() - first);
    for (std::size_t r = 0; r < count; ++r) {
      const double* const a = rows_.values(rows[first + r], room.data());
      const double root = std::sqrt(weights[rows[first + r]] / static_cast<double>(rows_.count()));
      for (std::size_t j = 0; j < d; ++j) s[r * d + j] = static_cast<float>(root * a[j] * units[j]);
    }
    multiply_matrices<float>({count, d, k, s.data(), of_s.data(), in_line.data(), w.data(), k, 1,
                              nullptr, 0, t.data(), k});
    multiply_matrices<float>({k, count, d, t.data(), in_line.data(), of_t.data(), s.data(), d, 1,
                              result.data(), d, result.data(), d});
  }
  return result;
}

// Least squares with the curvatures as its weights has this Hessian.
std::vector<double> SampledHessians::whole(std::size_t output) const {
  const auto [sample, weights] = draw(output);
  starling_data weighted = rows_.data();
  weighted.weight = weights.data();
  const std::vector<double> zero(rows_.columns());
  std::vector<double> gradient(zero.size()), hessian(zero.size() * zero.size());
  double value = 0;
  linear_derivatives(DataRows(weighted), RowLoss::squared, l2_,
                     {zero.data(), nullptr, &value, gradient.data(), hessian.data()},
                     SecondOrder::curvature, sample);
  return hessian;
}

}  // namespace starling::objectives
