#include "tools/sim/exemptions.h"

#include <cstdio>

namespace starling::tools {

std::vector<std::string> Exemptions::too_frequent(std::uint64_t runs) const {
  constexpr std::uint64_t kRunsPerExemption = 20, kLeastRuns = 200;
  std::vector<std::string> found;
  for (const auto& [why, seeds] : seeds_)
    if (runs >= kLeastRuns && seeds * kRunsPerExemption > runs)
      found.push_back(std::to_string(seeds) + " of " + std::to_string(runs) +
                      " seeds have the exemption \"" + why + "\"");
  return found;
}

void Exemptions::print() const {
  for (const auto& [why, seeds] : seeds_)
    std::printf("%12ju  seeds with an exemption, such as %ju: %s\n", std::uintmax_t{seeds},
                std::uintmax_t{first_seed_.at(why)}, why.c_str());
}

}  // namespace starling::tools
