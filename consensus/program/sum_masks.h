#pragma once

#include <cstdint>
#include <span>

#include "modules.h"

namespace starling::program {

// The secret random numbers of one node in one view. `sum` numbers the sums of this view.
class SumMasks {
 public:
  virtual ~SumMasks() = default;
  // Adds numbers modulo 2^64 that cancel in the sum over all nodes.
  virtual void mask(std::uint32_t sum, std::span<std::uint64_t> words) const = 0;
  // Adds numbers that nothing cancels.
  virtual void spoil(std::uint32_t sum, std::span<std::uint64_t> words) const = 0;
};

}  // namespace starling::program
