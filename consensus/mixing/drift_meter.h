#pragma once

#include <array>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <span>

#include "modules.h"

namespace starling::mixing {

// Measures how far the nodes are apart when they mix: |v - mix(v)|^2, where v is the vector of this
// node. Of a long vector it reads up to kCoordinates values at equal distances.
class DriftMeter {
 public:
  static constexpr std::size_t kCoordinates = 256;

  // v, just before its mix.
  template <class Real>
  void before(std::uint32_t stream, std::span<const Real> v) {
    stream_ = stream;
    stride_ = (v.size() + kCoordinates - 1) / kCoordinates;
    count_ = 0;
    for (std::size_t k = 0; k < v.size(); k += stride_)
      before_[count_++] = static_cast<double>(v[k]);
  }
  template <class Real>
  void after(std::uint32_t stream, std::span<const Real> mixed) {
    if (stream != stream_ || count_ == 0) return;
    double sum = 0;
    for (std::size_t s = 0; s < count_; ++s) {
      const double moved = before_[s] - static_cast<double>(mixed[s * stride_]);
      sum += moved * moved;
    }
    if (std::isfinite(sum))
      latest_ = sum * static_cast<double>(mixed.size()) / static_cast<double>(count_);
    count_ = 0;
  }
  double latest() const { return latest_; }
  template <class Archive>
  void carry(Archive& archive) {
    archive(latest_);
  }

 private:
  std::array<double, kCoordinates> before_{};
  std::uint32_t stream_ = 0;
  std::size_t stride_ = 1, count_ = 0;
  double latest_ = 0;
};

}  // namespace starling::mixing
