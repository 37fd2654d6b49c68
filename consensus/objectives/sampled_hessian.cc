#include "consensus/objectives/sampled_hessian.h"

#include <numeric>

#include "consensus/objectives/linear_derivatives.h"

namespace starling::objectives {

namespace {

// The cross entropy has the trace 1 - |p|^2, and does not curve along the sum of its outputs.
double curvature_of_row(RowLoss loss, double label, std::uint64_t outputs, double* z) {
  double second = 0;
  loss_derivatives(loss, label, outputs, z, outputs == 1 ? &second : nullptr, 1);
  if (outputs == 1) return second;
  z[static_cast<std::size_t>(label)] += 1;
  return std::max(1 - dot_in_order(z, z, outputs), 0.0) / static_cast<double>(outputs - 1);
}

std::vector<double> curvatures_of_rows(const DataRows& rows, RowLoss loss, const double* x) {
  const std::uint64_t outputs = loss == RowLoss::cross_entropy ? rows.classes() : 1;
  std::vector<double> curvatures(rows.count());
  std::vector<double> z = loss == RowLoss::squared ? curvatures : rows.scores(x, outputs);
  for (std::uint64_t row = 0; row < rows.count(); ++row) {
    z[row * outputs] += rows.offset(row);
    curvatures[row] =
        rows.weight(row) * curvature_of_row(loss, rows.label(row), outputs, &z[row * outputs]);
  }
  return curvatures;
}

// Divides the curvature of each drawn row by its chance.
std::vector<std::uint64_t> draw_rows(const DataRows& rows, double wanted,
                                     std::vector<double>& curvatures) {
  std::vector<double> sizes(rows.count());
  in_ranges(rows.count(), rows.work(rows.count()), [&](std::size_t begin, std::size_t end) {
    std::vector<double> room(rows.columns());
    for (std::size_t row = begin; row < end; ++row) {
      const double* const a = rows.values(row, room.data());
      row_blocks().dots(&a, 1, rows.columns(), a, &sizes[row]);
      sizes[row] *= curvatures[row];
    }
  });
  const double per_size = wanted / std::accumulate(sizes.begin(), sizes.end(), 0.0);
  std::vector<std::uint64_t> drawn;
  SplitMix64 random(1);
  for (std::uint64_t row = 0; row < rows.count(); ++row) {
    const double chance = std::min(per_size * sizes[row], 1.0);
    if (!(random.uniform() < chance)) continue;
    drawn.push_back(row);
    curvatures[row] /= chance;
  }
  return drawn;
}

}  // namespace

// Least squares with the curvatures as its weights has this Hessian.
std::vector<double> sampled_hessian(const DataRows& rows, RowLoss loss, double l2, const double* x,
                                    double wanted) {
  std::vector<double> curvatures = curvatures_of_rows(rows, loss, x);
  std::vector<std::uint64_t> sample;
  if (!rows.sparse() && wanted < static_cast<double>(rows.count()))
    sample = draw_rows(rows, wanted, curvatures);
  starling_data weighted = rows.data();
  weighted.weight = curvatures.data();
  const std::vector<double> zero(rows.columns());
  std::vector<double> gradient(rows.columns()), hessian(rows.columns() * rows.columns());
  double value = 0;
  linear_derivatives(DataRows(weighted), RowLoss::squared, l2,
                     {zero.data(), nullptr, &value, gradient.data(), hessian.data()},
                     SecondOrder::curvature, sample);
  return hessian;
}

}  // namespace starling::objectives
