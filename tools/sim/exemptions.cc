#include "tools/sim/exemptions.h"

#include <cstdio>

namespace starling::tools {

void Exemptions::add(const Excuses& run, std::uint64_t seed) {
  const auto count = [&](auto& counts, const std::string& name) {
    ++counts[name];
    first_seed_.try_emplace(name, seed);
  };
  ++runs_;
  for (const std::string& why : run.exemptions) count(seeds_, why);
  const std::string what = run.has_result ? "lost a host" : "lost their result";
  if (!run.losses.empty() || !run.has_result) count(losses_, what);
  const std::string cause = what + ": ";
  for (const std::string& why : run.losses) count(losses_, cause + why);
  if (run.losses.empty() && !run.has_result)
    count(losses_, what + (run.exemptions.empty() ? ": a fault has ended every host"
                                                  : ": see the exemptions"));
}

std::vector<std::string> Exemptions::too_frequent() const {
  constexpr std::uint64_t kRunsPerExemption = 20, kLeastRuns = 200;
  std::vector<std::string> found;
  for (const auto& [why, seeds] : seeds_)
    if (runs_ >= kLeastRuns && seeds * kRunsPerExemption > runs_)
      found.push_back(std::to_string(seeds) + " of " + std::to_string(runs_) +
                      " seeds have the exemption \"" + why + "\"");
  return found;
}

void Exemptions::print() const {
  for (const auto& [why, seeds] : seeds_)
    std::printf("%12ju  seeds with an exemption, such as %ju: %s\n", std::uintmax_t{seeds},
                std::uintmax_t{first_seed_.at(why)}, why.c_str());
  for (const auto& [what, seeds] : losses_)
    std::printf("%12ju  seeds (%.1f %%), such as %ju, %s\n", std::uintmax_t{seeds},
                100 * static_cast<double>(seeds) / static_cast<double>(runs_),
                std::uintmax_t{first_seed_.at(what)}, what.c_str());
}

}  // namespace starling::tools
