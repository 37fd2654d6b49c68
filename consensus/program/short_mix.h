#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "topology/dense.h"

namespace starling::program {

// A mix whose vector travels with 16 bits per value, and whose mean is still exact.
//
// Each node has a copy of its vector that all neighbors could derive from what they have received.
// In each gossip step it sends only the rounded change of that copy, and the step (MixPlan) takes
// the differences of the copies for those of the vectors:
//
//   q_k    = round(y_k - copy)                 travels
//   copy  += q_k
//   apart += sum_j w_ij (q_k,j - q_k)          which is sum_j w_ij (copy_j - copy)
//   g_k    = scale apart
//
// What one node gains its neighbors lose, however q was rounded. So rounding only leaves the nodes
// apart, by 1e-4 of y - copy. A vector that tends to 0 can begin each mix with an empty copy. Any
// other one must keep it. If W changes from step to step, y itself is rounded instead.
//
// A word holds four values of 13 bits below the exponent of a double. So read as a double, it has
// the order of magnitude of the largest one, and is not finite if one of them is not.
//
// Source    [KoloskovaStichJaggi2019], with Chebyshev's steps and without damping.
class ShortMix {
 public:
  static constexpr std::size_t kValuesPerWord = 4;
  enum class Copy { none, new_in_each_mix, kept };

  // Of Copy::kept. They belong to one W, and may be empty, which stands for 0.
  Column copy, apart;

  // Takes y_0, and returns the number of its words.
  std::size_t begin(const Column& v, Copy use);
  void write_first(void* words) const;
  // One gossip step on the words from `first` on. Returns false if one of them is not finite.
  //
  // own, sources  q_k; each has `count` words
  // next          receives q_{k+1}; null in the last step
  bool step(double scale, double omega, std::span<const double> weights, const void* own,
            const std::vector<const void*>& sources, std::size_t first, std::size_t count,
            void* next);
  std::span<const double> values() const { return {y_.data(), size_}; }  // y_k

 private:
  Copy use_ = Copy::none;
  std::size_t size_ = 0;
  Column y_, before_;  // with zeros up to a whole word
};

}  // namespace starling::program
