#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "node/simulation/excuses.h"

namespace starling::tools {

// Counts the seeds that each exemption from a rule has excused, and those with a loss.
class Exemptions {
 public:
  void add(const Excuses& run, std::uint64_t seed);
  const std::map<std::string, std::uint64_t>& seeds() const { return seeds_; }
  const std::map<std::string, std::uint64_t>& losses() const { return losses_; }
  // One sentence for each exemption that leaves too much unchecked: it excuses more than 5 % of
  // the runs. A series of fewer than 200 runs has none.
  std::vector<std::string> too_frequent() const;
  void print() const;

 private:
  std::map<std::string, std::uint64_t> seeds_, losses_, first_seed_;
  std::uint64_t runs_ = 0;
};

}  // namespace starling::tools
