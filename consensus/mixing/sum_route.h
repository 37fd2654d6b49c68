#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "consensus/mixing/mixing.h"

namespace starling::mixing {

// How the nodes add vectors of 64-bit words modulo 2^64. Every route gives the same result.
//
// Gossip computes means in floating point. So these routes split a word into two limbs of 32 bits,
// each in a double. They mix until n times a limb is within 1/4 of the sum, and round.
//
//   finite_time   y <- y - L y / l  for each distinct eigenvalue l > 0 of the Laplacian L
//   chebyshev     Chebyshev's polynomial in L, of a degree that leaves only the rounding
//   schedule      the rounds of a directed or changing graph, from round 0 on
//
// Two routes add the words themselves, and so send half of the bytes.
//
//   direct        on a complete graph, where finite time is one step
//   relay         up a spanning tree, and the sum back down. The pieces of a long sum take trees
//                 with different centers at once, so that no single line limits it. On a small ring
//                 or complete graph, each node then sends what it would in a ring all-reduce.
//
// One works on every schedule, but sends n times as much.
//
//   flood         each node has a place for its words, and passes on all places that it knows
struct SumRoute {
  enum class Kind { direct, finite_time, chebyshev, schedule, relay, flood };

  Kind kind = Kind::direct;
  NodeId nodes = 1;
  int steps = 1;
  std::vector<double> weight, omega;  // of a polynomial, for each gossip step (MixPlan)
  std::uint64_t busiest_vectors = 0;  // the most vectors that one node sends
  std::vector<MixPlan> trees;         // of a relay, for the pieces of a long sum; may be empty
  std::uint64_t busiest_pieces = 0;   // the most of those that one node sends

  std::string_view name() const;
  bool uses_limbs() const {
    return kind != Kind::direct && kind != Kind::relay && kind != Kind::flood;
  }
  std::size_t bytes(std::size_t words) const {
    return words * sizeof(std::uint64_t) * (uses_limbs() ? 2 : kind == Kind::flood ? nodes : 1);
  }

  // From words to what travels, and back after the last gossip step.
  void write(std::span<const std::uint64_t> words, NodeId self, void* vector) const;
  void read(const void* vector, std::span<std::uint64_t> words) const;

  // Gossip step k of one node on a chunk of `size` bytes.
  //
  // Requires  `out` holds the chunk of step k - 1. `row` has the w_ij of the sources.
  void step(std::uint32_t k, std::span<const double> row, const void* own,
            const std::vector<const void*>& sources, std::size_t size, void* out) const;
};

}  // namespace starling::mixing
