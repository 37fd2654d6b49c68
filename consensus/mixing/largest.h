#pragma once

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "consensus/kernels/vectorized.h"

namespace starling::mixing {

// Finds the values of largest magnitude without sorting: it bisects a threshold, and only counts.
//
// Cost      at most 33 passes over the values, usually about 20. They should fit into the cache.
class Largest {
 public:
  // The positions of the `kept` largest values, ascending, until the next call. A NaN is the
  // largest, and the last of equal magnitudes wins.
  //
  // Requires  0 < kept <= v.size() < 2^31.
  std::span<const std::uint32_t> positions(std::span<const float> v, std::size_t kept) {
    keys_.resize(v.size());
    positions_.resize(v.size());
    vectorized([&] { select(v, static_cast<std::int32_t>(kept)); });
    return std::span(positions_).first(kept);
  }

 private:
  static constexpr std::int32_t kMagnitudeBits = 0x7fffffff;

  std::int32_t count_from(std::int32_t threshold) const {
    std::int32_t count = 0;
#pragma GCC unroll 4
    for (const std::int32_t key : keys_) count += key >= threshold ? 1 : 0;
    return count;
  }

  void select(std::span<const float> v, std::int32_t kept) {
    std::int32_t high = 0;
    for (std::size_t k = 0; k < v.size(); ++k) {
      keys_[k] = std::bit_cast<std::int32_t>(v[k]) & kMagnitudeBits;
      high = std::max(high, keys_[k]);
    }
    // `found` keys reach `low`, and they are enough. Fewer than `kept` keys are above `high`.
    std::int32_t low = 0;
    auto found = static_cast<std::int32_t>(v.size());
    while (low < high && found > kept) {
      const std::int32_t middle = high - (high - low) / 2;
      if (const std::int32_t count = count_from(middle); count >= kept) {
        low = middle;
        found = count;
      } else {
        high = middle - 1;
      }
    }
    collect(low);
    std::int32_t surplus = found - kept;
    if (surplus == 0) return;
    std::size_t end = 0;
    for (const std::uint32_t at : std::span(positions_).first(static_cast<std::size_t>(found)))
      if (keys_[at] > low || surplus-- <= 0) positions_[end++] = at;
  }

  // Without a branch, which the processor could not predict.
  void collect(std::int32_t threshold) {
    const std::span<const std::int32_t> keys = keys_;
    std::uint32_t* end = positions_.data();
#pragma GCC unroll 4
    for (std::size_t k = 0; k < keys.size(); ++k) {
      *end = static_cast<std::uint32_t>(k);
      end += keys[k] >= threshold ? 1 : 0;
    }
  }

  std::vector<std::int32_t> keys_;  // the bits of the magnitudes, which are in their order
  std::vector<std::uint32_t> positions_;
};

}  // namespace starling::mixing
