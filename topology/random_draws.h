#pragma once

// The draws of a RandomStream (random.h) by their position, so that threads and GPUs can compute
// them in any order. C++20, because kernels include this file.

#include <Random123/philox.h>

#include <cstddef>
#include <cstdint>

#include "topology/random.h"

namespace starling::topology {

struct RandomDraws {
  std::uint64_t seed;
  Purpose purpose;
  std::uint32_t node, step;
  std::uint64_t first = 0;  // the position of draw 0 in the stream

  struct Block {
    std::uint64_t even, odd;
  };
  // The bits of the draws 2 index and 2 index + 1 of the whole stream.
  //
  // Philox's key is the seed. Its counter holds the name of the stream and the index, so that two
  // streams never share a block:  (index, step, node, purpose + 2^8 * carry of the index)
  R123_CUDA_DEVICE Block block(std::uint64_t index) const {
    const auto low = [](std::uint64_t word) { return static_cast<std::uint32_t>(word); };
    const std::uint32_t last = static_cast<std::uint32_t>(purpose) + (low(index >> 32) << 8);
    const philox4x32_ctr_t counter = {{low(index), step, node, last}};
    const philox4x32_key_t key = {{low(seed), low(seed >> 32)}};
    const philox4x32_ctr_t words = philox4x32(counter, key);
    return {words.v[0] | std::uint64_t{words.v[1]} << 32,
            words.v[2] | std::uint64_t{words.v[3]} << 32};
  }
  R123_CUDA_DEVICE static double uniform(std::uint64_t bits) {
    return static_cast<double>(bits >> 11) * 0x1p-53;
  }

  // A block serves two draws. So `count` draws have this many pairs, of which the first and the
  // last one may be incomplete.
  std::size_t pairs(std::size_t count) const { return (first % 2 + count + 1) / 2; }
  // Calls visit(k, draw k in [0, 1)) for the draws of one pair.
  template <class Visit>
  R123_CUDA_DEVICE void visit_pair(std::size_t pair, std::size_t count, Visit visit) const {
    const Block bits = block(first / 2 + pair);
    const std::size_t odd = 2 * pair + 1 - first % 2;
    if (odd > 0) visit(odd - 1, uniform(bits.even));
    if (odd < count) visit(odd, uniform(bits.odd));
  }
  // Hands out the next `count` draws.
  RandomDraws take(std::size_t count) {
    const RandomDraws taken = *this;
    first += count;
    return taken;
  }
};

}  // namespace starling::topology
