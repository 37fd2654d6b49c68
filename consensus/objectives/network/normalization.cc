#include <algorithm>
#include <cmath>
#include <span>

#include "consensus/kernels/team.h"
#include "consensus/objectives/network/stage.h"

namespace starling::objectives {
namespace {

// Batch normalization of each channel c, over all pixels of all rows of a block:
//
//   m_c, v_c = mean and variance over the block
//   u = (z - m_c) / sqrt(v_c + 1e-5)
//   a = gamma_c u + beta_c                        gamma starts at 1, beta at 0
//
// Predictions use other statistics m, v than those of the block:
//
//   local   the means over the blocks of the node's own rows, at the current x
//   gossip  the values r, which are part of x and mixed like all of x
//
// The gradient of r is r - (m, v), averaged over the blocks, although f_i does not depend on r.
// Thus a step moves r toward the statistics of the node, and mixing averages r over the nodes.
//
// Shapes    x: gamma, beta; for gossip also the means and variances r at the end of x. Each has one
//           value per channel. r starts at 0 and 1.
// Source    [IoffeSzegedy2015]; local: [WuJohnson2021], precise statistics instead of running
//           averages. Departure: v is divided by the count, not by the count minus 1.
template <class Real>
class Normalize final : public Stage<Real> {
  using Stage<Real>::at_;
  using Values = std::vector<double>;

 public:
  Normalize(Shape input, bool gossip) : shape_(input), gossip_(gossip) {}

  bool gathers() const override { return !gossip_; }
  void begin_gathering() override {
    gathered_.assign(2 * shape_.channels, 0.0);
    rows_gathered_ = 0;
  }

  void start(RandomStream&, double* x) const override {
    const std::uint64_t channels = shape_.channels;
    std::fill_n(x + at_.parameters, channels, 1.0);
    std::fill_n(x + at_.parameters + channels, channels, 0.0);
    if (!gossip_) return;
    std::fill_n(x + at_.statistics, channels, 0.0);
    std::fill_n(x + at_.statistics + channels, channels, 1.0);
  }

  void forward(const Pass& pass, const Real* x, const Real* in, Real* out) override {
    const std::uint64_t channels = shape_.channels;
    choose_statistics(pass, x, in);
    const Real *gamma = x + at_.parameters, *beta = gamma + channels;
    inverse_.resize(channels);
    for (std::uint64_t c = 0; c < channels; ++c)
      inverse_[c] = 1 / std::sqrt(std::max(statistics_[channels + c], 0.0) + kNormalizationEpsilon);
    unit_.resize(pass.rows * shape_.values());
    for_values(pass, [&](std::size_t k, std::size_t c) {
      unit_[k] = (in[k] - statistics_[c]) * inverse_[c];
      out[k] = static_cast<Real>(gamma[c] * unit_[k] + beta[c]);
    });
  }

  // With the gradient g along a, that along z is gamma / sqrt(v + eps) (g - mean(g) - u mean(u g)).
  void backward(const Pass& pass, const Real* x, const Real*, const Real* slope, Real* below,
                Real* gradient) override {
    const std::uint64_t channels = shape_.channels;
    const double count = static_cast<double>(pass.rows * shape_.pixels());
    Values along(2 * channels);
    const double *along_gamma = along.data(), *along_beta = along_gamma + channels;
    sum_values(pass, along, [&](std::size_t k, std::size_t c, double* sums) {
      sums[c] += slope[k] * unit_[k];
      sums[channels + c] += slope[k];
    });
    for (std::uint64_t c = 0; c < channels; ++c) {
      gradient[at_.parameters + c] += static_cast<Real>(along_gamma[c]);
      gradient[at_.parameters + channels + c] += static_cast<Real>(along_beta[c]);
    }
    if (gossip_)
      for (std::uint64_t c = 0; c < 2 * channels; ++c)
        gradient[at_.statistics + c] += static_cast<Real>(
            pass.share * static_cast<double>(pass.rows) * (x[at_.statistics + c] - statistics_[c]));
    if (!below) return;
    const Real* gamma = x + at_.parameters;
    for (double& sum : along) sum /= count;
    for_values(pass, [&](std::size_t k, std::size_t c) {
      below[k] = static_cast<Real>(gamma[c] * inverse_[c] *
                                   (slope[k] - along_beta[c] - unit_[k] * along_gamma[c]));
    });
  }

 private:
  static constexpr std::uint64_t kWorkOfValue = 4;

  // Calls visit(position, channel) for the values of some pixels.
  template <class Visit>
  void in_pixels(std::size_t begin, std::size_t end, Visit visit) const {
    const std::size_t channels = shape_.channels;
    for (std::size_t k = begin * channels; k < end * channels; k += channels)
      for (std::size_t c = 0; c < channels; ++c) visit(k + c, c);
  }
  template <class Visit>
  void for_values(const Pass& pass, Visit visit) const {
    in_ranges(pass.rows * shape_.pixels(), kWorkOfValue * pass.rows * shape_.values(),
              [&](std::size_t begin, std::size_t end) { in_pixels(begin, end, visit); });
  }
  // add(position, channel, sums) adds the terms of one value.
  template <class Add>
  void sum_values(const Pass& pass, std::span<double> total, Add add) const {
    PartsOfSum(pass.rows * shape_.pixels(), kWorkOfValue * pass.rows * shape_.values(),
               total.size())
        .add_to(total.data(), [&](std::size_t begin, std::size_t end, double* sums) {
          in_pixels(begin, end, [&](std::size_t k, std::size_t c) { add(k, c, sums); });
          return 0.0;
        });
  }

  // Sets statistics_ to the means and variances that the pass uses, and gathers those of the block.
  void choose_statistics(const Pass& pass, const Real* x, const Real* in) {
    statistics_.assign(2 * shape_.channels, 0.0);
    if (pass.aim != Pass::Aim::predict)
      set_block_statistics(pass, in);
    else if (gossip_)
      std::copy_n(x + at_.statistics, statistics_.size(), statistics_.begin());
    else
      for (std::size_t k = 0; k < statistics_.size(); ++k)
        statistics_[k] = gathered_[k] / rows_gathered_;
    if (pass.aim != Pass::Aim::gather || gossip_) return;
    const double rows = static_cast<double>(pass.rows);
    for (std::size_t k = 0; k < statistics_.size(); ++k) gathered_[k] += rows * statistics_[k];
    rows_gathered_ += rows;
  }

  void set_block_statistics(const Pass& pass, const Real* in) {
    const std::uint64_t channels = shape_.channels;
    const double count = static_cast<double>(pass.rows * shape_.pixels());
    const std::span mean(statistics_.data(), channels), variance(mean.data() + channels, channels);
    sum_values(pass, mean, [&](std::size_t k, std::size_t c, double* sums) { sums[c] += in[k]; });
    for (double& sum : mean) sum /= count;
    sum_values(pass, variance, [&](std::size_t k, std::size_t c, double* sums) {
      const double off = in[k] - mean[c];
      sums[c] += off * off;
    });
    for (double& sum : variance) sum /= count;
  }

  const Shape shape_;
  const bool gossip_;
  Values statistics_, inverse_, unit_, gathered_;
  double rows_gathered_ = 0;
};

}  // namespace

template <class Real>
std::unique_ptr<Stage<Real>> make_normalization(Shape input, bool gossip) {
  return std::make_unique<Normalize<Real>>(input, gossip);
}
template std::unique_ptr<Stage<float>> make_normalization(Shape, bool);
template std::unique_ptr<Stage<double>> make_normalization(Shape, bool);

}  // namespace starling::objectives
