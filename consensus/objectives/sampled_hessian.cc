#include "consensus/objectives/sampled_hessian.h"

#include "consensus/kernels/product.h"
#include "consensus/kernels/vectorized.h"
#include "consensus/objectives/linear_derivatives.h"

namespace starling::objectives {

namespace {

constexpr std::size_t kBlockRows = 240;  // of a sample, for one product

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

std::vector<std::size_t> multiples(std::size_t count, std::size_t step) {
  std::vector<std::size_t> places(count);
  for (std::size_t i = 0; i < count; ++i) places[i] = i * step;
  return places;
}

// The intercept does not count.
bool all_columns_vary(const DataRows& rows, std::span<const std::uint64_t> sample) {
  constexpr std::size_t kManyValues = 16;
  std::vector<std::vector<double>> seen(rows.columns() - (rows.penalized_equally() ? 0 : 1));
  std::vector<std::size_t> open = multiples(seen.size(), 1);
  std::vector<double> room(rows.columns());
  for (std::size_t k = 0; k < sample.size() && !open.empty(); ++k) {
    const double* const a = rows.values(sample[k], room.data());
    std::erase_if(open, [&](std::size_t j) {
      if (!std::ranges::contains(seen[j], a[j])) seen[j].push_back(a[j]);
      return seen[j].size() == kManyValues;
    });
  }
  return open.empty();
}

}  // namespace

SampledHessians::SampledHessians(const DataRows& rows, RowLoss loss, double l2, const double* x,
                                 double wanted, bool is_private)
    : rows_(rows),
      outputs_(loss == RowLoss::cross_entropy ? rows.classes() : 1),
      l2_(l2),
      wanted_(wanted),
      is_private_(is_private),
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

std::vector<double> SampledHessians::curvatures_of(std::size_t output) const {
  std::vector<double> own(rows_.count());
  for (std::uint64_t row = 0; row < own.size(); ++row)
    own[row] = curvatures_[row * outputs_ + output];
  return own;
}

SampledHessians::Sample SampledHessians::draw(std::size_t output) const {
  Sample sample{{}, curvatures_of(output)};
  const double total = dot_in_order(squares_.data(), sample.weights.data(), squares_.size());
  SplitMix64 random(1);
  for (std::uint64_t row = 0; row < rows_.count(); ++row) {
    const double chance =
        squares_.empty() ? 1 : std::min(wanted_ / total * squares_[row] * sample.weights[row], 1.0);
    if (!(random.uniform() < chance)) continue;
    sample.rows.push_back(row);
    sample.weights[row] /= chance;
  }
  if (!is_private_ || squares_.empty() || all_columns_vary(rows_, sample.rows)) return sample;
  return {multiples(rows_.count(), 1), curvatures_of(output)};
}

// H is S^T S for the weighted rows S. Writes a block of S U as panels of kBlockRows x `panel`.
void SampledHessians::write_rows(const Sample& sample, std::size_t first, std::size_t count,
                                 const double* units, std::size_t panel, float* to) const {
  const std::size_t d = rows_.columns();
  in_ranges(count, 2 * count * d, [&](std::size_t begin, std::size_t end) {
    std::vector<double> room(d);
    for (std::size_t r = begin; r < end; ++r) {
      const std::uint64_t row = sample.rows[first + r];
      const double* const a = rows_.values(row, room.data());
      const double root = std::sqrt(sample.weights[row] / static_cast<double>(rows_.count()));
      for (std::size_t left = 0; left < d; left += panel)
        vectorized([=, own = to + left * kBlockRows + r * panel] {
          for (std::size_t j = 0; j < std::min(panel, d - left); ++j)
            own[j] = static_cast<float>(root * a[left + j] * units[left + j]);
        });
    }
  });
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

// Only the sums of one block are in float32, so the error does not grow with the rows.
std::vector<double> SampledHessians::packed(std::size_t output, const double* units) const {
  constexpr std::size_t kPanel = 96;  // whole tiles of the product, and two stay in the L2 cache
  const Sample sample = draw(output);
  const std::size_t d = rows_.columns(), panels = (d + kPanel - 1) / kPanel;
  const auto in_line = multiples(kPanel, 1), of_rows = multiples(kBlockRows, kPanel);
  std::vector<float> s(panels * kPanel * kBlockRows);
  std::vector<double> sums(triangle(d));
  for (std::size_t first = 0; first < sample.rows.size(); first += kBlockRows) {
    const std::size_t count = std::min(kBlockRows, sample.rows.size() - first);
    write_rows(sample, first, count, units, kPanel, s.data());
    in_parts(panels, [&](std::size_t part) {
      const std::size_t top = (panels - 1 - part) * kPanel, height = std::min(kPanel, d - top);
      std::vector<float> tile(kPanel * kPanel);
      for (std::size_t left = 0; left <= top; left += kPanel) {
        multiply_matrices<float>({height, count, std::min(kPanel, d - left), &s[top * kBlockRows],
                                  in_line.data(), of_rows.data(), &s[left * kBlockRows], kPanel, 1,
                                  nullptr, 0, tile.data(), kPanel});
        vectorized([=, all = sums.data(), more = tile.data()] {
          for (std::size_t i = 0; i < height; ++i)
            for (std::size_t j = 0; j < std::min(kPanel, top + i + 1 - left); ++j)
              all[triangle(top + i) + left + j] += more[i * kPanel + j];
        });
      }
    });
  }
  return sums;
}

std::vector<float> SampledHessians::times(std::size_t output, const double* units,
                                          const std::vector<float>& w) const {
  const Sample sample = draw(output);
  const std::size_t d = rows_.columns(), k = w.size() / d;
  const auto in_line = multiples(std::max(d, k), 1), of_s = multiples(kBlockRows, d),
             of_t = multiples(kBlockRows, k);
  std::vector<float> s(kBlockRows * d), t(kBlockRows * k), result(k * d);
  for (std::size_t first = 0; first < sample.rows.size(); first += kBlockRows) {
    const std::size_t count = std::min(kBlockRows, sample.rows.size() - first);
    write_rows(sample, first, count, units, d, s.data());
    multiply_matrices<float>({count, d, k, s.data(), of_s.data(), in_line.data(), w.data(), k, 1,
                              nullptr, 0, t.data(), k});
    multiply_matrices<float>({k, count, d, t.data(), in_line.data(), of_t.data(), s.data(), d, 1,
                              result.data(), d, result.data(), d});
  }
  return result;
}

// Least squares with the curvatures as its weights has this Hessian.
std::vector<double> SampledHessians::of_sparse_rows(std::size_t output) const {
  const std::vector<double> weights = curvatures_of(output);
  starling_data weighted = rows_.data();
  weighted.weight = weights.data();
  const std::vector<double> zero(rows_.columns());
  std::vector<double> gradient(zero.size()), hessian(zero.size() * zero.size());
  double value = 0;
  linear_derivatives(DataRows(weighted), RowLoss::squared, l2_,
                     {zero.data(), nullptr, &value, gradient.data(), hessian.data()});
  return hessian;
}

}  // namespace starling::objectives
