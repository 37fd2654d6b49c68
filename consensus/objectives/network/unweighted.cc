#include <algorithm>
#include <cmath>

#include "consensus/kernels/team.h"
#include "consensus/kernels/vectorized.h"
#include "consensus/objectives/network/stage.h"

namespace starling::objectives {
namespace {

template <class Real>
class Pool final : public Stage<Real> {
 public:
  explicit Pool(const StagePlan& plan)
      : input_(plan.input),
        output_(plan.output()),
        side_(plan.side),
        takes_max_(plan.kind == StagePlan::Kind::max) {}

  void forward(const Pass& pass, const Real*, const Real* in, Real* out) override {
    const std::size_t size = pass.rows * output_.values();
    if (!takes_max_) {
      std::fill_n(out, size, Real(0));
      return for_values(pass, [in, out, share = share()](std::size_t from, std::size_t to, Real) {
        out[to] += share * in[from];
      });
    }
    if (highest_.size() < size) highest_.resize(size);
    for_values(pass, [in, out, at = highest_.data()](std::size_t from, std::size_t to, Real place) {
      const Real value = in[from], best = out[to], earlier = at[to];
      const bool is_higher = (place == 0) | (value > best);
      out[to] = is_higher ? value : best;
      at[to] = is_higher ? place : earlier;
    });
  }

  void backward(const Pass& pass, const Real*, const Real*, const Real* slope, Real* below,
                Real*) override {
    if (!below) return;
    if (output_.pixels() * side_ * side_ < input_.pixels())
      std::fill_n(below, pass.rows * input_.values(), Real(0));
    if (!takes_max_)
      return for_values(pass,
                        [slope, below, share = share()](std::size_t from, std::size_t to, Real) {
                          below[from] = share * slope[to];
                        });
    for_values(pass,
               [slope, below, at = highest_.data()](std::size_t from, std::size_t to, Real place) {
                 const Real along = slope[to];
                 below[from] = at[to] == place ? along : Real(0);
               });
  }

 private:
  Real share() const { return Real(1) / static_cast<Real>(side_ * side_); }

  // Calls visit(index in `in`, index in `out`, place in the square) for the values of all squares.
  template <class Visit>
  void for_values(const Pass& pass, Visit visit) const {
    constexpr std::uint64_t kWorkPerValue = 4;
    const std::size_t side = side_, channels = input_.channels, line = input_.width * channels;
    const auto of_line = [=, width = output_.width](std::size_t from, std::size_t to, Real place) {
      for (std::size_t j = 0; j < width; ++j, from += side * channels, to += channels)
        STARLING_INDEPENDENT
      for (std::size_t c = 0; c < channels; ++c) visit(from + c, to + c, place);
    };
    in_ranges(pass.rows, kWorkPerValue * pass.rows * input_.values(),
              [&](std::size_t begin, std::size_t end) {
                vectorized([&] {
                  for (std::size_t row = begin; row < end; ++row)
                    for (std::size_t i = 0; i < output_.height; ++i)
                      for (std::size_t down = 0; down < side; ++down)
                        for (std::size_t right = 0; right < side; ++right)
                          of_line(
                              row * input_.values() + (i * side + down) * line + right * channels,
                              row * output_.values() + i * output_.width * channels,
                              static_cast<Real>(down * side + right));
                });
              });
  }

  const Shape input_, output_;
  const std::uint64_t side_;
  const bool takes_max_;
  std::vector<Real> highest_;  // for each value in `out`, the place of the first maximum
};

// An activation function: value(z), and along(z, slope) = value'(z) slope.
template <class Real>
struct Relu {
  static constexpr std::uint64_t kWork = 1;
  static Real value(Real z) { return z > 0 ? z : 0; }
  static Real along(Real z, Real slope) { return z > 0 ? slope : 0; }
};

template <class Real>
struct Tanh {
  static constexpr std::uint64_t kWork = 32;
  static Real value(Real z) { return std::tanh(z); }
  static Real along(Real z, Real slope) {
    const Real t = std::tanh(z);
    return slope * (1 - t * t);
  }
};

// z Phi(z), where Phi is the distribution function of N(0, 1)
template <class Real>
struct Gelu {
  static constexpr std::uint64_t kWork = 32;
  static Real normal(Real z) { return std::erfc(-z * Real(0.7071067811865476)) / 2; }
  static Real value(Real z) { return z * normal(z); }
  static Real along(Real z, Real slope) {
    return slope * (normal(z) + z * Real(0.3989422804014327) * std::exp(-z * z / 2));
  }
};

template <class Real, class Function>
class Activate final : public Stage<Real> {
 public:
  explicit Activate(const StagePlan& plan) : shape_(plan.input), dropout_(plan.dropout) {}

  void forward(const Pass& pass, const Real*, const Real* in, Real* out) override {
    for_values(pass, [=](std::size_t k) { out[k] = Function::value(in[k]); });
    if (!drops(pass)) return;
    kept_.resize(pass.rows * shape_.values());
    const Real factors[] = {static_cast<Real>(1 / (1 - dropout_)), 0};  // a branch would be a guess
    const std::size_t size = kept_.size();
    const RandomDraws draws = pass.dropout->take(size);
    in_ranges(draws.pairs(size), kWorkOfDraw * size, [&](std::size_t begin, std::size_t end) {
      for (std::size_t pair = begin; pair < end; ++pair)
        draws.visit_pair(pair, size, [&](std::size_t k, double drawn) {
          out[k] *= kept_[k] = factors[drawn < dropout_ ? 1 : 0];
        });
    });
  }

  void backward(const Pass& pass, const Real*, const Real* in, const Real* slope, Real* below,
                Real*) override {
    for_values(pass, [=](std::size_t k) { below[k] = Function::along(in[k], slope[k]); });
    if (drops(pass))
      for_values(pass, [below, kept = kept_.data()](std::size_t k) { below[k] *= kept[k]; });
  }

 private:
  static constexpr std::uint64_t kWorkOfDraw = 20;

  bool drops(const Pass& pass) const { return pass.dropout && dropout_ > 0; }

  template <class Visit>
  void for_values(const Pass& pass, Visit visit) const {
    const std::size_t size = pass.rows * shape_.values();
    in_ranges(size, Function::kWork * size, [&](std::size_t begin, std::size_t end) {
      vectorized([=] {
        for (std::size_t k = begin; k < end; ++k) visit(k);
      });
    });
  }

  const Shape shape_;
  const double dropout_;
  std::vector<Real> kept_;
};

}  // namespace

template <class Real>
std::unique_ptr<Stage<Real>> make_unweighted(const StagePlan& plan) {
  if (plan.kind != StagePlan::Kind::activation) return std::make_unique<Pool<Real>>(plan);
  if (plan.activation->name == "tanh") return std::make_unique<Activate<Real, Tanh<Real>>>(plan);
  if (plan.activation->name == "gelu") return std::make_unique<Activate<Real, Gelu<Real>>>(plan);
  return std::make_unique<Activate<Real, Relu<Real>>>(plan);
}
template std::unique_ptr<Stage<float>> make_unweighted(const StagePlan&);
template std::unique_ptr<Stage<double>> make_unweighted(const StagePlan&);

}  // namespace starling::objectives
