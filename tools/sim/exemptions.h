#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace starling::tools {

// Counts the seeds that each exemption from a rule has excused.
class Exemptions {
 public:
  void add(const std::string& exemption, std::uint64_t seed) {
    ++seeds_[exemption];
    first_seed_.try_emplace(exemption, seed);
  }
  const std::map<std::string, std::uint64_t>& seeds() const { return seeds_; }
  // One sentence for each exemption that leaves too much unchecked: it excuses more than 5 % of
  // these runs. A series of fewer than 200 runs has none.
  std::vector<std::string> too_frequent(std::uint64_t runs) const;
  void print() const;

 private:
  std::map<std::string, std::uint64_t> seeds_, first_seed_;
};

}  // namespace starling::tools
