#pragma once

#include <algorithm>
#include <cstdint>

namespace starling::files {

// Where the model of an open job comes from.
//
// Users change the token of a job by starting it again from its checkpoints. So a checkpoint of
// another token may begin a job. But it may also be left over from another training, and then its
// progress says nothing. So two models of different roots compare only the steps that they have
// made with the present token.
struct Descent {
  std::uint64_t root = 0;       // the fingerprint of the token with which the start values began
  std::uint64_t inherited = 0;  // the progress that it has made with other tokens

  std::uint64_t progress_beside(const Descent& other, std::uint64_t progress) const {
    return root == other.root ? progress : progress - std::min(progress, inherited);
  }
};

}  // namespace starling::files
