#pragma once

#include <csignal>
#include <cstdint>
#include <string>
#include <vector>

#include "tools/sim/seeds.h"
#include "tools/sim/soak_data.h"

namespace starling::tools {

// Everything that decides one simulated run of --soak.
struct SoakCase {
  std::uint64_t seed = 0;
  NodeId nodes = 0;
  std::vector<std::string> problem, settings;  // for --set; a case may fail with fewer settings
  bool programs = false;                       // --programs
  std::string preset;
  std::vector<std::string> faults;  // beside the delays of the seed; empty: those of the preset

  bool varies_timings() const { return seed % 3 == 0; }
  bool changes_book() const { return preset == "growth" || removes_node(); }
  bool removes_node() const { return preset == "books" || preset == "backups"; }
  // Whether Starling accepts the settings, also for the cluster before a growth.
  bool valid() const;
  // An exception becomes a violation.
  JudgedSeed run(const volatile std::sig_atomic_t* signal) const;
  std::string command() const;  // that repeats the run
};

// Draws a problem and a preset. Then adds one random setting after the other, if Starling accepts
// it together with the earlier ones.
SoakCase draw_case(std::uint64_t seed, const SoakData& data);

}  // namespace starling::tools
