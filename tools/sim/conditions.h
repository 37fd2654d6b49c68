#pragma once

#include <optional>
#include <string>
#include <vector>

#include "node/cli/cli.h"
#include "node/simulation/faults.h"

namespace starling::tools {

// The hosts and links of a simulated run, as far as the user has described them.
struct Conditions {
  std::optional<std::string> speeds;  // how the time of a gradient varies (Speeds::kind_of)
  std::vector<std::string> slow;      // slow nodes and links (read_slow)
  std::optional<double> gradient_s, latency_s, bandwidth, deaths_per_s;
  std::optional<Links> table;

  static std::vector<CliOption> options();
  static Conditions read(const Arguments& arguments);  // Errors: ConfigError

  bool any() const;
  void warn_of_missing_links(const Graph& graph) const;
  void apply_to(FaultPlan& plan) const;  // Errors: ConfigError
};

}  // namespace starling::tools
