// The part of libstarling.so with which the Python package compares checkpoints. Only the package
// of the same build calls it, so it is no part of starling.h.

#include "node/cluster/leader.h"

// Each claim is its progress and four tie-breakers. Returns whether the second one leads.
extern "C" int starling_second_leads(const std::uint64_t* first, const std::uint64_t* second) {
  using starling::cluster::Claim;
  const auto claim_of = [](const std::uint64_t* words) {
    return Claim{.has_model = true,
                 .progress = words[0],
                 .tie_breakers = {words[1], words[2], words[3], words[4]}};
  };
  return static_cast<int>(
      starling::cluster::leader_of(std::array{claim_of(first), claim_of(second)}));
}
