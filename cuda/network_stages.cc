#include "cuda/network_stages.h"

#include <optional>

#include "cuda/images.h"
#include "cuda/kernels.h"

namespace starling::cuda {
namespace {

// The product of a dense or convolution stage:
//
//   Z = A W,   grad W += A^T slope,   gradient with respect to A = slope W^T
//
// Shapes    A: count x inputs. Z, slope: count x units.
template <class Real>
class Product : public Stage<Real> {
 public:
  Product(Device& device, const StagePlan& plan, Extent at)
      : device_(device),
        inputs_(plan.inputs()),
        units_(plan.units),
        weights_(at.parameters),
        out_(device) {}

 protected:
  Real* multiply(std::size_t count, const Real* x, const Real* a) {
    Real* const z = out_.reserve(count * units_);
    device_.multiply(Transpose::no, Transpose::no, units_, count, inputs_, x + weights_, units_, a,
                     inputs_, Real(0), z, units_);
    return z;
  }
  void add_gradient(std::size_t count, const Real* a, const Real* slope, Real* gradient) {
    device_.multiply(Transpose::no, Transpose::yes, units_, inputs_, count, slope, units_, a,
                     inputs_, Real(1), gradient + weights_, units_);
  }
  void slopes(std::size_t count, const Real* x, const Real* slope, Real* a) {
    device_.multiply(Transpose::yes, Transpose::no, inputs_, count, units_, x + weights_, units_,
                     slope, units_, Real(0), a, inputs_);
  }

  Device& device_;

 private:
  const std::size_t inputs_, units_, weights_;
  Buffer<Real> out_;
};

template <class Real>
class Dense final : public Product<Real> {
 public:
  using Product<Real>::Product;

  Real* forward(const Pass& pass, const Real* x, Real* in) override {
    return this->multiply(pass.rows, x, in);
  }
  void backward(const Pass& pass, const Real* x, Real* in, Real* slope, bool wanted,
                Real* gradient) override {
    this->add_gradient(pass.rows, in, slope, gradient);
    if (wanted) this->slopes(pass.rows, x, slope, in);
  }
};

// One matrix product for each block. Row p of `patches_` has the pixels around pixel p (im2col).
template <class Real>
class Convolution final : public Product<Real> {
 public:
  Convolution(Device& device, const StagePlan& plan, Extent at)
      : Product<Real>(device, plan, at),
        shape_{{plan.input.height, plan.input.width, plan.input.channels}, plan.side},
        pixels_(plan.input.pixels()),
        patches_(device) {}

  Real* forward(const Pass& pass, const Real* x, Real* in) override {
    Real* const patches = patches_.reserve(pass.rows * pixels_ * shape_.values());
    take_patches(this->device_.stream(), shape_, pass.rows, in, patches);
    return this->multiply(pass.rows * pixels_, x, patches);
  }
  void backward(const Pass& pass, const Real* x, Real* in, Real* slope, bool wanted,
                Real* gradient) override {
    this->add_gradient(pass.rows * pixels_, patches_.data(), slope, gradient);
    if (!wanted) return;
    this->slopes(pass.rows * pixels_, x, slope, patches_.data());
    add_patches(this->device_.stream(), shape_, pass.rows, patches_.data(), in);
  }

 private:
  const Patches shape_;
  const std::size_t pixels_;
  Buffer<Real> patches_;
};

ActivationKind kind_of(const StagePlan& plan) {
  if (plan.activation->name == "tanh") return ActivationKind::tanh;
  return plan.activation->name == "gelu" ? ActivationKind::gelu : ActivationKind::relu;
}

// Bias, activation and dropout. One kernel adds the bias and applies the activation.
template <class Real>
class Biased final : public Stage<Real> {
 public:
  Biased(Device& device, Shape shape, const std::uint64_t* bias, const StagePlan* activation)
      : device_(device),
        shape_(shape),
        bias_(bias ? std::optional(*bias) : std::nullopt),
        activates_(activation != nullptr),
        kind_(activation ? kind_of(*activation) : ActivationKind::relu),
        dropout_(activation ? activation->dropout : 0),
        out_(device),
        mask_(device),
        partial_(device) {}

  Real* forward(const Pass& pass, const Real* x, Real* in) override {
    const std::size_t size = pass.rows * shape_.values();
    Real* const a = activates_ ? out_.reserve(size) : nullptr;
    add_bias(device_.stream(), kind_, pass.rows * shape_.pixels(), shape_.channels,
             bias_ ? x + *bias_ : nullptr, in, a);
    if (drops(pass))
      drop_units(device_.stream(), pass.dropout->take(size), dropout_, size, mask_.reserve(size),
                 a);
    return a ? a : in;
  }

  void backward(const Pass& pass, const Real*, Real* in, Real* slope, bool,
                Real* gradient) override {
    const std::size_t size = pass.rows * shape_.values(), pixels = pass.rows * shape_.pixels();
    if (drops(pass)) scale_by(device_.stream(), size, mask_.data(), slope);
    if (activates_) activation_slopes(device_.stream(), kind_, size, slope, in);
    if (bias_)
      add_channel_sums(device_.stream(), pixels, shape_.channels, in,
                       partial_.reserve(channel_partials(pixels, shape_.channels)),
                       gradient + *bias_);
  }

 private:
  bool drops(const Pass& pass) const { return pass.dropout && dropout_ > 0; }

  Device& device_;
  const Shape shape_;
  const std::optional<std::uint64_t> bias_;
  const bool activates_;
  const ActivationKind kind_;
  const double dropout_;
  Buffer<Real> out_, mask_;
  Buffer<double> partial_;
};

template <class Real>
class Pool final : public Stage<Real> {
 public:
  Pool(Device& device, const StagePlan& plan)
      : device_(device),
        kind_(plan.kind == StagePlan::Kind::max ? PoolKind::max : PoolKind::average),
        squares_{{plan.input.height, plan.input.width, plan.input.channels}, plan.side},
        out_(device) {}

  Real* forward(const Pass& pass, const Real*, Real* in) override {
    Real* const out = out_.reserve(pass.rows * squares_.output().values());
    pool(device_.stream(), kind_, squares_, pass.rows, in, out);
    return out;
  }
  void backward(const Pass& pass, const Real*, Real* in, Real* slope, bool wanted, Real*) override {
    if (wanted) pool_slopes(device_.stream(), kind_, squares_, pass.rows, slope, in);
  }

 private:
  Device& device_;
  const PoolKind kind_;
  const Squares squares_;
  Buffer<Real> out_;
};

// Batch normalization with the statistics of the block. Predictions run on the CPU.
template <class Real>
class Normalize final : public Stage<Real> {
 public:
  Normalize(Device& device, const StagePlan& plan, Extent at)
      : device_(device),
        shape_(plan.input),
        gossip_(plan.gossip),
        at_(at),
        out_(device),
        found_(device),
        partial_(device) {}

  Real* forward(const Pass& pass, const Real* x, Real* in) override {
    Real* const out = out_.reserve(pass.rows * shape_.values());
    normalize(device_.stream(), arguments(pass, x), in, out);
    return out;
  }

  // The gradient of the gossiped statistics r is r - (m, v), weighted by the rows of the block.
  void backward(const Pass& pass, const Real* x, Real* in, Real* slope, bool,
                Real* gradient) override {
    const std::size_t channels = shape_.channels;
    const Normalization<Real> n = arguments(pass, x);
    const Stream stream = device_.stream();
    normalize_slopes(stream, n, slope, in);
    add_scaled(stream, channels, Real(1), n.along_gamma, gradient + at_.parameters);
    add_scaled(stream, channels, Real(1), n.along_beta, gradient + at_.parameters + channels);
    if (!gossip_) return;
    const Real share = static_cast<Real>(pass.share * static_cast<double>(pass.rows));
    add_scaled(stream, 2 * channels, share, x + at_.statistics, gradient + at_.statistics);
    add_scaled(stream, channels, -share, n.mean, gradient + at_.statistics);
    add_scaled(stream, channels, -share, n.variance, gradient + at_.statistics + channels);
  }

 private:
  Normalization<Real> arguments(const Pass& pass, const Real* x) {
    const std::size_t pixels = pass.rows * shape_.pixels(), channels = shape_.channels;
    const Real* const gamma = x + at_.parameters;
    Real* const found = found_.reserve(5 * channels);
    return {pixels,
            channels,
            static_cast<Real>(kNormalizationEpsilon),
            gamma,
            gamma + channels,
            found,
            found + channels,
            found + 2 * channels,
            found + 3 * channels,
            found + 4 * channels,
            partial_.reserve(channel_partials(pixels, channels))};
  }

  Device& device_;
  const Shape shape_;
  const bool gossip_;
  const Extent at_;
  Buffer<Real> out_, found_;
  Buffer<double> partial_;
};

}  // namespace

template <class Real>
std::unique_ptr<Stage<Real>> make_product(Device& device, const StagePlan& plan, Extent at) {
  if (plan.kind == StagePlan::Kind::convolution)
    return std::make_unique<Convolution<Real>>(device, plan, at);
  return std::make_unique<Dense<Real>>(device, plan, at);
}

template <class Real>
std::unique_ptr<Stage<Real>> make_biased(Device& device, Shape shape, const std::uint64_t* bias,
                                         const StagePlan* activation) {
  return std::make_unique<Biased<Real>>(device, shape, bias, activation);
}

template <class Real>
std::unique_ptr<Stage<Real>> make_pool(Device& device, const StagePlan& plan) {
  return std::make_unique<Pool<Real>>(device, plan);
}

template <class Real>
std::unique_ptr<Stage<Real>> make_normalization(Device& device, const StagePlan& plan, Extent at) {
  return std::make_unique<Normalize<Real>>(device, plan, at);
}

#define STARLING_INSTANCES(Real)                                                          \
  template std::unique_ptr<Stage<Real>> make_product(Device&, const StagePlan&, Extent);  \
  template std::unique_ptr<Stage<Real>> make_biased(Device&, Shape, const std::uint64_t*, \
                                                    const StagePlan*);                    \
  template std::unique_ptr<Stage<Real>> make_pool(Device&, const StagePlan&);             \
  template std::unique_ptr<Stage<Real>> make_normalization(Device&, const StagePlan&, Extent);
STARLING_INSTANCES(float)
STARLING_INSTANCES(double)
#undef STARLING_INSTANCES

}  // namespace starling::cuda
