#pragma once

#include <cmath>
#include <cstddef>
#include <cstdint>
#include <span>

#include <array>
#include "modules.h"

namespace starling::mixing {

// Gossip that does not wait for late neighbors. A parcel hands over a share of the sender's values:
// the sender subtracts this share, and the receiver adds it.
//
//   parcel  p = v / (1 + degree)            the same for all neighbors
//   kept    v - k p                         k: how many neighbors get one now
//   mixed   v - k p + p_1 + p_2 + ...       with the neighbors in ascending order
//
// Invariant  the sum over all nodes and all parcels on their way. No delay and no order changes it.
//
// If every node takes one parcel from each neighbor, this is one gossip step whose columns sum to
// one.

// A neighbor that has not taken this number of parcels gets no other one. Its share stays with the
// sender, and leaves later with newer values.
inline constexpr std::uint32_t kParcelsInFlight = 2;

// Writes the parcel, and leaves in `values` what the node keeps.
template <class Real>
void divide(std::span<Real> values, std::size_t degree, std::size_t receivers, Real* parcel) {
  const Real share = 1 / static_cast<Real>(1 + degree), sent = static_cast<Real>(receivers);
  for (std::size_t k = 0; k < values.size(); ++k) {
    parcel[k] = share * values[k];
    values[k] -= sent * parcel[k];
  }
}

template <class Real>
void add(const Real* parcel, std::span<Real> values) {
  for (std::size_t k = 0; k < values.size(); ++k) values[k] += parcel[k];
}

// Eight sums of the entries of x = u / w, for a vector (u, w) of push-sum. All nodes use the same
// random signs, so the squared distance of two sketches is on average that of the two x.
using Sketch = std::array<double, 8>;

template <class Real>
Sketch sketch_of(std::span<const Real> z) {
  Sketch sums{};
  std::uint64_t random = 1;
  for (std::size_t k = 0; k + 1 < z.size(); ++k) {
    random = random * 6364136223846793005 + 1442695040888963407;
    sums[k % sums.size()] += random >> 63 ? z[k] : -z[k];
  }
  for (double& sum : sums) sum /= z.back();
  return sums;
}

inline double sketch_distance(const Sketch& one, const Sketch& other) {
  double sum = 0;
  for (std::size_t k = 0; k < one.size(); ++k) sum += (one[k] - other[k]) * (one[k] - other[k]);
  return std::sqrt(sum);
}

// How long a node waits for parcels: `patience` times as long as half of its neighbors need. All
// times count from the end of the previous mix.
class ParcelPatience {
 public:
  explicit ParcelPatience(double patience) : patience_(patience) {}

  // Before the first time is known, it counts as a second.
  double limit_s() const { return patience_ * (half_s_ > 0 ? half_s_ : 1); }
  // half_s: when this node and half of its neighbors had sent their parcels. Follows the median of
  // these times. The first one counts twice: nodes that begin at different moments first wait for
  // each other. Otherwise they would always mix the values of the step before.
  void learn(double half_s) {
    half_s_ = half_s_ == 0 ? 2 * half_s : half_s_ * (half_s > half_s_ ? kChange : 1 / kChange);
  }

 private:
  static constexpr double kChange = 1.05;
  const double patience_;
  double half_s_ = 0;
};

}  // namespace starling::mixing
