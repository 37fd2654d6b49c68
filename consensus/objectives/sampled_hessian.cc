#include "consensus/objectives/sampled_hessian.h"

#include <numeric>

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

// Divides the curvature of each drawn row by its chance.
std::vector<std::uint64_t> SampledHessians::draw_rows(std::vector<double>& curvatures) const {
  const double per_size =
      wanted_ / dot_in_order(squares_.data(), curvatures.data(), squares_.size());
  std::vector<std::uint64_t> drawn;
  SplitMix64 random(1);
  for (std::uint64_t row = 0; row < squares_.size(); ++row) {
    const double chance = std::min(per_size * squares_[row] * curvatures[row], 1.0);
    if (!(random.uniform() < chance)) continue;
    drawn.push_back(row);
    curvatures[row] /= chance;
  }
  return drawn;
}

// Least squares with the curvatures as its weights has this Hessian.
std::vector<double> SampledHessians::of(std::optional<std::size_t> output) const {
  std::vector<double> weights(rows_.count());
  for (const double* own = curvatures_.data(); double& weight : weights) {
    weight = output ? own[*output]
                    : std::accumulate(own, own + outputs_, 0.0) / static_cast<double>(outputs_);
    own += outputs_;
  }
  const std::vector<std::uint64_t> sample = draw_rows(weights);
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
