#include <algorithm>
#include <cmath>

#include "consensus/kernels/product.h"
#include "consensus/kernels/team.h"
#include "consensus/objectives/network/stage.h"

namespace starling::objectives {
namespace {

// 0, stride, 2 stride, ...: where the rows or the columns of a matrix begin.
class Multiples {
 public:
  explicit Multiples(std::size_t stride) : stride_(stride) {}
  const std::size_t* first(std::size_t count) {
    while (at_.size() < count) at_.push_back(at_.size() * stride_);
    return at_.data();
  }

 private:
  std::size_t stride_;
  std::vector<std::size_t> at_;
};

// Units with a weight for each input and a bias. The initial variance gain / inputs preserves the
// size of the values from stage to stage.
//
// Source    [HeEtAl2015] for relu, [GlorotBengio2010] for tanh.
template <class Real>
class WeightedStage : public Stage<Real> {
 public:
  WeightedStage(std::uint64_t inputs, std::uint64_t units, double gain)
      : inputs_(inputs), units_(units), gain_(gain) {}

  void start(RandomStream& stream, double* x) const final {
    const double deviation = std::sqrt(gain_ / static_cast<double>(inputs_));
    double* weights = x + this->at_.parameters;
    for (std::uint64_t k = 0; k < inputs_ * units_; ++k) weights[k] = deviation * stream.normal();
    std::fill_n(weights + inputs_ * units_, units_, 0.0);
  }

 protected:
  // A matrix with `inputs` columns, as in MatrixProduct.
  struct Inputs {
    const Real* values;
    std::size_t rows;
    const std::size_t *row, *column;
  };

  // out = A W + b
  void weigh(const Inputs& a, const Real* x, Real* out) const {
    const Real *weights = x + this->at_.parameters, *biases = weights + inputs_ * units_;
    multiply_matrices<Real>({a.rows, inputs_, units_, a.values, a.row, a.column, weights, units_, 1,
                             biases, 0, out, units_});
  }

  // grad W += A^T slope, grad b += 1^T slope. `zeros` has one for each row.
  void add_gradient(const Inputs& a, const std::size_t* zeros, const Real* slope,
                    Real* weights) const {
    Real* const biases = weights + inputs_ * units_;
    const Real one = 1;
    multiply_matrices<Real>({inputs_, a.rows, units_, a.values, a.column, a.row, slope, units_, 1,
                             weights, units_, weights, units_});
    multiply_matrices<Real>(
        {1, a.rows, units_, &one, zeros, zeros, slope, units_, 1, biases, 0, biases, 0});
  }

  const std::uint64_t inputs_, units_;
  Multiples zeros_{0};

 private:
  const double gain_;
};

template <class Real>
class Dense final : public WeightedStage<Real> {
 public:
  Dense(Shape input, std::uint64_t units, double gain)
      : WeightedStage<Real>(input.values(), units, gain),
        input_rows_(input.values()),
        slope_rows_(units) {}

  void forward(const Pass& pass, const Real* x, const Real* in, Real* out) override {
    this->weigh(matrix_of(pass, in), x, out);
  }

  void backward(const Pass& pass, const Real* x, const Real* in, const Real* slope, Real* below,
                Real* gradient) override {
    const std::uint64_t at = this->at_.parameters, inputs = this->inputs_, units = this->units_;
    this->add_gradient(matrix_of(pass, in), this->zeros_.first(pass.rows), slope, gradient + at);
    if (!below) return;
    multiply_matrices<Real>({pass.rows, units, inputs, slope, slope_rows_.first(pass.rows),
                             columns_.first(units), x + at, 1, units, nullptr, 0, below, inputs});
  }

 private:
  typename WeightedStage<Real>::Inputs matrix_of(const Pass& pass, const Real* in) {
    return {in, pass.rows, input_rows_.first(pass.rows), columns_.first(this->inputs_)};
  }

  Multiples input_rows_, slope_rows_, columns_{1};
};

// The images of a block, each within a border of zeros. The patch around pixel p is then a row of a
// matrix, without a copy: its value k is image[pixels[p] + taps[k]].
template <class Real>
class Patches {
 public:
  Patches(Shape shape, std::uint64_t kernel)
      : shape_(shape),
        reach_(kernel / 2),
        line_((shape.width + 2 * reach_) * shape.channels),
        size_((shape.height + 2 * reach_) * line_) {}

  void reserve(std::uint64_t images) {
    if (values_.size() < images * size_) values_.resize(images * size_);
    if (!pixels_.empty()) return;
    for (std::uint64_t p = 0; p < shape_.pixels(); ++p)
      pixels_.push_back(p / shape_.width * line_ + p % shape_.width * shape_.channels);
    for (std::uint64_t i = 0, kernel = 2 * reach_ + 1; i < kernel; ++i)
      for (std::uint64_t k = 0; k < kernel * shape_.channels; ++k) taps_.push_back(i * line_ + k);
  }
  // Copies one image of the block, and returns it.
  const Real* take(const Real* block, std::uint64_t number) {
    const std::uint64_t length = shape_.width * shape_.channels;
    Real* const corner = &values_[number * size_ + reach_ * (line_ + shape_.channels)];
    for (std::uint64_t i = 0; i < shape_.height; ++i)
      std::copy_n(block + number * shape_.values() + i * length, length, corner + i * line_);
    return image(number);
  }
  const Real* image(std::uint64_t number) const { return &values_[number * size_]; }
  const std::size_t* pixels() const { return pixels_.data(); }
  const std::size_t* taps() const { return taps_.data(); }

 private:
  const Shape shape_;
  const std::uint64_t reach_, line_, size_;
  std::vector<Real> values_;
  std::vector<std::size_t> pixels_, taps_;
};

// One matrix product for each image.
//
//   Z = patches W + b,   grad W = patches^T slope
//
// The gradient along the image is a convolution of the slope with the mirrored kernel.
template <class Real>
class Convolution final : public WeightedStage<Real> {
 public:
  Convolution(Shape input, std::uint64_t units, std::uint64_t kernel, double gain)
      : WeightedStage<Real>(kernel * kernel * input.channels, units, gain),
        input_(input),
        taps_(kernel * kernel),
        images_(input, kernel),
        slopes_({input.height, input.width, units}, kernel) {}

  void forward(const Pass& pass, const Real* x, const Real* in, Real* out) override {
    const std::uint64_t pixels = input_.pixels();
    images_.reserve(pass.rows);
    in_ranges(pass.rows, work(pass), [&](std::size_t begin, std::size_t end) {
      for (std::size_t row = begin; row < end; ++row)
        this->weigh({images_.take(in, row), pixels, images_.pixels(), images_.taps()}, x,
                    out + row * pixels * this->units_);
    });
  }

  void backward(const Pass& pass, const Real* x, const Real*, const Real* slope, Real* below,
                Real* gradient) override {
    const std::uint64_t pixels = input_.pixels(), channels = input_.channels, units = this->units_;
    const std::size_t* const zeros = this->zeros_.first(pixels);
    PartsOfSum(pass.rows, work(pass), (this->inputs_ + 1) * units)
        .add_to(gradient + this->at_.parameters, [&](std::uint64_t begin, std::uint64_t end,
                                                     Real* into) {
          for (std::uint64_t row = begin; row < end; ++row)
            this->add_gradient({images_.image(row), pixels, images_.pixels(), images_.taps()},
                               zeros, slope + row * pixels * units, into);
          return 0.0;
        });
    if (!below) return;
    mirror(x + this->at_.parameters);
    slopes_.reserve(pass.rows);
    in_ranges(pass.rows, work(pass), [&](std::size_t begin, std::size_t end) {
      for (std::size_t row = begin; row < end; ++row)
        multiply_matrices<Real>({pixels, taps_ * units, channels, slopes_.take(slope, row),
                                 slopes_.pixels(), slopes_.taps(), mirrored_.data(), channels, 1,
                                 nullptr, 0, below + row * input_.values(), channels});
    });
  }

 private:
  std::uint64_t work(const Pass& pass) const {
    return pass.rows * input_.pixels() * this->inputs_ * this->units_ / kProductsPerWork;
  }

  // Shapes    mirrored_: taps x units x channels.
  void mirror(const Real* weights) {
    const std::uint64_t channels = input_.channels, units = this->units_;
    mirrored_.resize(this->inputs_ * units);
    for (std::uint64_t tap = 0; tap < taps_; ++tap)
      for (std::uint64_t c = 0; c < channels; ++c)
        for (std::uint64_t unit = 0; unit < units; ++unit)
          mirrored_[((taps_ - 1 - tap) * units + unit) * channels + c] = *weights++;
  }

  const Shape input_;
  const std::uint64_t taps_;
  Patches<Real> images_, slopes_;
  std::vector<Real> mirrored_;
};

}  // namespace

template <class Real>
std::unique_ptr<Stage<Real>> make_weighted(const StagePlan& plan) {
  if (plan.kind == StagePlan::Kind::dense)
    return std::make_unique<Dense<Real>>(plan.input, plan.units, plan.gain);
  return std::make_unique<Convolution<Real>>(plan.input, plan.units, plan.side, plan.gain);
}
template std::unique_ptr<Stage<float>> make_weighted(const StagePlan&);
template std::unique_ptr<Stage<double>> make_weighted(const StagePlan&);

}  // namespace starling::objectives
