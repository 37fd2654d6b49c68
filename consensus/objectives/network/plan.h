#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "modules.h"

namespace starling::objectives {

// An activation function; unweighted.cc computes it.
struct Activation {
  std::string_view name;
  double gain;  // the initial weights before it have variance gain / inputs
};
// Errors    ObjectiveError with the names that exist.
const Activation& find_activation(std::string_view name);

// The numbers of units in text such as "256,128"; none if it is empty.
// Errors    ObjectiveError.
std::vector<std::uint64_t> parse_units(const std::string& hidden);

// The values of one row between two stages: an image of height x width pixels, row by row. The
// channels of a pixel are adjacent. A plain vector is one pixel.
struct Shape {
  std::uint64_t height = 1, width = 1, channels = 1;
  std::uint64_t pixels() const { return height * width; }
  std::uint64_t values() const { return pixels() * channels; }
};

// Added to the variance in batch normalization.
inline constexpr double kNormalizationEpsilon = 1e-5;

// The numbers that a stage has in x, or the position where they begin.
struct Extent {
  std::uint64_t parameters = 0, statistics = 0;
};

// One stage of a network. objectives/network builds it for the CPU and cuda/ for a GPU.
struct StagePlan {
  enum class Kind { dense, convolution, max, average, normalization, activation };
  Kind kind;
  Shape input;
  std::uint64_t units = 0;                 // dense, convolution
  std::uint64_t side = 0;                  // of the kernel or the pooling square, in pixels
  double gain = 0;                         // dense, convolution: gain of the next activation
  const Activation* activation = nullptr;  // activation
  double dropout = 0;                      // activation
  bool gossip = false;                     // normalization

  Shape output() const;
  std::uint64_t inputs() const;  // per unit: dense, convolution
  Extent extent() const;
};
using Plan = std::vector<StagePlan>;

// The position of each stage in x, and the end. The parameters of all stages come first, then their
// statistics.
// Errors    ObjectiveError if there are more than 2^32 parameters.
std::vector<Extent> positions(const Plan& plan);

}  // namespace starling::objectives
