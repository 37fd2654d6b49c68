#include <algorithm>
#include <cmath>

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
    for (std::size_t k = 0; k < unit_.size(); k += channels)
      for (std::uint64_t c = 0; c < channels; ++c) {
        unit_[k + c] = (in[k + c] - statistics_[c]) * inverse_[c];
        out[k + c] = static_cast<Real>(gamma[c] * unit_[k + c] + beta[c]);
      }
  }

  // With the gradient g along a, that along z is gamma / sqrt(v + eps) (g - mean(g) - u mean(u g)).
  void backward(const Pass& pass, const Real* x, const Real*, const Real* slope, Real* below,
                Real* gradient) override {
    const std::uint64_t channels = shape_.channels;
    const double count = static_cast<double>(pass.rows * shape_.pixels());
    Values along_gamma(channels), along_beta(channels);
    for (std::size_t k = 0; k < unit_.size(); k += channels)
      for (std::uint64_t c = 0; c < channels; ++c) {
        along_gamma[c] += slope[k + c] * unit_[k + c];
        along_beta[c] += slope[k + c];
      }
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
    for (std::size_t k = 0; k < unit_.size(); k += channels)
      for (std::uint64_t c = 0; c < channels; ++c)
        below[k + c] = static_cast<Real>(
            gamma[c] * inverse_[c] *
            (slope[k + c] - along_beta[c] / count - unit_[k + c] * (along_gamma[c] / count)));
  }

 private:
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
    const std::uint64_t values = pass.rows * shape_.values();
    const double count = static_cast<double>(values / channels);
    double *mean = statistics_.data(), *variance = mean + channels;
    for (std::size_t k = 0; k < values; k += channels)
      for (std::uint64_t c = 0; c < channels; ++c) mean[c] += in[k + c];
    for (std::uint64_t c = 0; c < channels; ++c) mean[c] /= count;
    for (std::size_t k = 0; k < values; k += channels)
      for (std::uint64_t c = 0; c < channels; ++c) {
        const double off = in[k + c] - mean[c];
        variance[c] += off * off;
      }
    for (std::uint64_t c = 0; c < channels; ++c) variance[c] /= count;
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
