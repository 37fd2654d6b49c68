#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "consensus/objectives/rows.h"
#include "cuda/kernels.h"

namespace starling::cuda {

// The mini-batches of BatchSampler, on the device. Those of many steps travel in one copy, so that
// the host can queue the steps without a wait.
class Batches {
 public:
  Batches(Device& device, std::uint64_t rows, std::uint32_t node)
      : rows_(rows), sampler_(rows, node), on_device_(device) {}

  // The batches of `count` steps from `step` on, or of the first of them. Size 0 means all rows.
  //
  // Keeps     They are valid until the next call.
  std::vector<BatchView> draw(std::uint64_t seed, std::uint64_t step, std::uint64_t count,
                              std::uint64_t size) {
    if (size == 0 || size >= rows_)
      return std::vector(std::min(count, kMostRows), BatchView{rows_, nullptr});
    count = std::min(count, (kMostRows + size - 1) / size);
    const std::uint64_t* const first = on_device_.reserve(count * size);
    std::vector<BatchView> batches;
    drawn_.clear();
    for (std::uint64_t e = 0; e < count; ++e) {
      const Batch batch = sampler_.draw(seed, step + e, size);
      batches.push_back({batch.size, first + drawn_.size()});
      for (std::uint64_t k = 0; k < batch.size; ++k) drawn_.push_back(batch.row(k));
    }
    on_device_.assign(drawn_.data(), drawn_.size());
    return batches;
  }

 private:
  static constexpr std::uint64_t kMostRows = 1 << 17;  // in one copy, unless a batch has more

  const std::uint64_t rows_;
  BatchSampler sampler_;
  std::vector<std::uint64_t> drawn_;
  Buffer<std::uint64_t> on_device_;
};

}  // namespace starling::cuda
