#pragma once

#include <cstdint>
#include <stdexcept>
#include <vector>

#include "consensus/descent/columns.h"
#include "consensus/program/context.h"

namespace starling::descent {

// A sum has failed its check, and no node uses it.
class WrongSum : public std::runtime_error {
  using std::runtime_error::runtime_error;
};

// This node has spoiled a sum that must be finite, unlike at least half of the nodes.
class BrokenNode : public std::runtime_error {
  using std::runtime_error::runtime_error;
};

// The sum of the words of all nodes modulo 2^64. With keys, only masked words leave a node.
//
// Each node appends a linear checksum of its words, so the sum of the checksums must be the
// checksum of the sum.
//
// Requires  a run with a Context::sum_plan(). All nodes pass equally many words.
// Errors    WrongSum.
template <class Real>
Task<std::vector<std::uint64_t>> sum_words(Context<Real>& self, std::vector<std::uint64_t> words);

// The sums of a few values of any size, by one sum_words(). NaN where a value is not finite.
template <class Real>
Task<std::vector<double>> sum_wide(Context<Real>& self, std::vector<double> values);

// Values that share one power of two.
struct Summand {
  Column values;        // of this node, and then the sum
  double exponent = 6;  // the next sum is expected below 2^exponent
  int per_word = 1;     // values that share the 64 bits of a word
  Column sent = {};     // with several per word: the values of this node, as they were rounded
};

// How many values a short sum puts into a word. The rounding errors of all nodes add up, so a
// larger cluster needs more bits.
constexpr int short_values_per_word(NodeId nodes) {
  return nodes <= 32 ? 4 : nodes <= 1024 ? 3 : 2;
}

struct SumOutcome {
  bool finite = true;       // false: some node had a value that is not, and there is no sum
  bool same_digest = true;  // on all nodes
  std::uint64_t nodes_not_finite = 0;
  bool own_finite = true;
};

// Replaces the values of each part by their sum over the nodes, with the same bits on all of them.
//
// Values travel as multiples of 2^(exponent - 62). Beside them travels the sum of the nodes' orders
// of magnitude, which sets the next exponent. If the values did not fit, or kept fewer than 46 bits
// below that sum, the nodes add them a second time. A value other than 0 is never rounded to 0.
//
// Several values in a word are its signed digits. So words still add up modulo 2^64, and masks,
// checksum and routes know nothing of it. Such values are rounded to the nearest digit, and added a
// second time if their sum has left more than 6 of its bits empty.
//
// digest    of something that should be equal on all nodes
// Errors    WrongSum.
template <class Real>
Task<SumOutcome> exact_sum(Context<Real>& self, const std::vector<Summand*>& parts,
                           std::uint64_t digest = 0);

// For a sum that must be finite. If at most half of the nodes have spoiled it, they are broken and
// the fit has not diverged. Masks hide which nodes these are, so each of them ends by itself. The
// others wait here until the next view discards their program. Otherwise it returns at once.
//
// Errors    BrokenNode, WrongSum.
template <class Real>
Task<bool> drop_broken_nodes(Context<Real>& self, SumOutcome outcome);

// The words that exact_sum() sends for this number of values in this number of parts.
std::uint64_t words_of_sum(std::uint64_t values, std::uint64_t parts);

// A hash of the bits.
std::uint64_t digest_of_values(const Column& values);

}  // namespace starling::descent
