#pragma once

#include <cstdint>
#include <utility>

#include "modules.h"

namespace starling::topology {

// The use of a stream: part of its name, so that two uses never share random numbers.
enum class Purpose : std::uint32_t {
  graph = 1,
  weights,
  partition,
  inputs,
  test,
  jitter,
  schedule,
  watch,
  spectrum,
  attack,
  simulation,
  batch,
  initial,
  dropout,
  local_steps,
  codec,
  participation,
  privacy,
  peers
};

// A counter-based random stream (Philox4x32-10). (seed, purpose, node, step) names a stream;
// streams share no state. The standard library's distributions differ between platforms, so these
// are our own: a draw is the same on every machine and in every executor.
//
// Source    [SalmonEtAl2011].
class RandomStream {
 public:
  RandomStream(std::uint64_t seed, Purpose purpose, std::uint32_t node = 0, std::uint32_t step = 0);
  std::uint64_t bits();                      // 64 random bits
  double uniform();                          // [0, 1), 53 bits
  std::uint64_t below(std::uint64_t bound);  // [0, bound), unbiased
  double normal();                           // N(0, 1), Box-Muller
  double gamma(double shape);                // Gamma(shape, 1), Marsaglia-Tsang

 private:
  std::uint64_t seed_;
  Purpose purpose_;
  std::uint32_t node_, step_;
  std::uint64_t drawn_ = 0, odd_ = 0;  // odd_: the second half of the latest block
};

// Fisher-Yates, i = n-1 .. 1.
template <class Range>
void shuffle(Range& values, RandomStream& stream) {
  for (std::uint64_t i = values.size(); i-- > 1;) {
    using std::swap;
    swap(values[i], values[stream.below(i + 1)]);
  }
}

}  // namespace starling::topology
