#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "consensus/objectives/network/plan.h"
#include "topology/random_draws.h"

namespace starling::objectives {

// One pass of a block of rows through a network.
struct Pass {
  enum class Aim {
    learn,
    gather,  // collect the statistics that `predict` needs
    predict
  };
  Aim aim;
  std::uint64_t rows;
  double share = 0;                // weight of one row in the mean over all rows
  RandomDraws* dropout = nullptr;  // null: no dropout
};

// One stage of a network: out = stage(in), for a block of rows.
//
// Shapes    in, out, slope: rows x values of the shape, row by row.
// Requires  `backward` follows `forward` of the same block, and `in` is still valid. So a stage may
//           keep values between the two calls.
template <class Real>
class Stage {
 public:
  virtual ~Stage() = default;
  void place(Extent position) { at_ = position; }
  // Writes the initial parameters to x.
  virtual void start(RandomStream&, double* /*x*/) const {}
  // Whether the stage needs passes with Aim::gather before it can predict.
  virtual bool gathers() const { return false; }
  virtual void begin_gathering() {}

  virtual void forward(const Pass& pass, const Real* x, const Real* in, Real* out) = 0;
  // Adds to `gradient`, given the gradient `slope` with respect to `out`. Sets `below` to the
  // gradient with respect to `in`, unless it is null.
  virtual void backward(const Pass& pass, const Real* x, const Real* in, const Real* slope,
                        Real* below, Real* gradient) = 0;

 protected:
  Extent at_;  // position in x
};

// dense        z = W^T a + b, where a has all values of a row.
// convolution  The same for the side x side pixels around each pixel. The side is odd. Pixels
//              outside the image are 0, so the image keeps its size.
//
// Parameters  W (inputs x units, row by row), then b. W starts as N(0, gain / inputs), b as 0. The
//             inputs of a convolution are kernel rows x kernel columns x channels.
template <class Real>
std::unique_ptr<Stage<Real>> make_weighted(const StagePlan& plan);

// max, average  The maximum or mean of each channel over squares of side x side pixels. Incomplete
//               squares at the right and lower border are dropped.
// activation    a = activation(z). With dropout p, each a becomes 0 with probability p and
//               a / (1 - p) otherwise.
//
// Requires  side <= height, width.
template <class Real>
std::unique_ptr<Stage<Real>> make_unweighted(const StagePlan& plan);

// Batch normalization (normalization.cc).
template <class Real>
std::unique_ptr<Stage<Real>> make_normalization(Shape input, bool gossip);

}  // namespace starling::objectives
