#pragma once

#include <csignal>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "node/config/config.h"
#include "node/simulation/verdict.h"
#include "tools/sim/conditions.h"
#include "tools/sim/simulate.h"

namespace starling::tools {

struct SeedsOptions {
  std::function<Config(NodeId)> configure;  // the configuration for this number of nodes
  std::pair<NodeId, NodeId> nodes{1, 1};    // each seed draws its number of nodes from this range
  const FaultRecipe* recipe = nullptr;
  std::optional<std::string> faults;  // for read_faults(), instead of random ones
  Conditions conditions;
  bool varies_timings = false;  // by each seed
  bool curve = false;           // run_seed() adds `curve` to the summary (TimedCurve)
  std::uint64_t first = 1, last = 1;
  std::optional<std::string> trace;  // file for the events of the last seed, in Chrome's format
  bool json = false, first_failure = false;  // first_failure: stop after the first violation
  std::string replay;                        // command that repeats a run, without its --seeds
  const volatile std::sig_atomic_t* signal =
      nullptr;  // once set, stop and print the results so far
};

// Runs the configuration once per seed on the simulated network, with random faults. Judges each
// run by the rules of node/simulation/verdict.h. Prints violations with the command that repeats
// the run, then a table that shows which events the runs covered.
//
// Returns   the exit code; 0 only if all seeds ran without a violation.
// Errors    ConfigError, GraphError, SettingsError, RunError.
int run_seeds(const SeedsOptions& options);

// Runs the first seed and returns its summary (SimulatedRun). If the run breaks rules, the summary
// lists them as `violations`. out: the run folder; none: write no files.
//
// Errors    as run_seeds.
Json run_seed(const SeedsOptions& options, const std::optional<std::string>& out);

// Runs the first seed and prints nothing.
struct JudgedSeed {
  std::vector<Fault> faults;
  SimVerdict verdict;
};
JudgedSeed judge_seed(const SeedsOptions& options);

// Runs one random configuration with random faults per seed, until the time or the seeds are used
// up. Shrinks each case that breaks a rule, and prints its command. Of the options, it reads first,
// last, json, first_failure and signal.
//
// Returns   the exit code; 0 only without a violation, and if few seeds had an exemption.
int soak(const SeedsOptions& options, double minutes);

}  // namespace starling::tools
