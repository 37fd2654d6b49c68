#pragma once

#include <memory>

#include "consensus/objectives/network/plan.h"
#include "cuda/device.h"
#include "topology/random_draws.h"

namespace starling::cuda {

// One pass of a block of rows through a network.
struct Pass {
  std::size_t rows;
  double share;          // weight of one row in the mean over all rows
  RandomDraws* dropout;  // null: no dropout
};

// One stage of a network on the device: out = stage(in), for a block of rows. The calls only queue
// the work.
//
// Shapes    As in consensus/objectives/network/stage.h, row by row. BLAS reads the arrays as
//           transposed column-major matrices: Z = A W is Z^T = W^T A^T.
template <class Real>
class Stage {
 public:
  virtual ~Stage() = default;
  // The result may be `in` itself. Both are valid until `backward` of the same block.
  virtual Real* forward(const Pass& pass, const Real* x, Real* in) = 0;
  // Adds to `gradient`. `slope` is the array that `forward` returned; now it has the gradient with
  // respect to that result. If `wanted`, replaces `in` by the gradient with respect to `in`.
  virtual void backward(const Pass& pass, const Real* x, Real* in, Real* slope, bool wanted,
                        Real* gradient) = 0;
};

// A dense or convolution stage without its bias, which the next stage adds.
template <class Real>
std::unique_ptr<Stage<Real>> make_product(Device& device, const StagePlan& plan, Extent at);

// a = dropout(activation(z + b)). `bias` is the position of b in x. A null `bias` or `activation`
// skips that part.
template <class Real>
std::unique_ptr<Stage<Real>> make_biased(Device& device, Shape shape, const std::uint64_t* bias,
                                         const StagePlan* activation);

template <class Real>
std::unique_ptr<Stage<Real>> make_pool(Device& device, const StagePlan& plan);

template <class Real>
std::unique_ptr<Stage<Real>> make_normalization(Device& device, const StagePlan& plan, Extent at);

}  // namespace starling::cuda
