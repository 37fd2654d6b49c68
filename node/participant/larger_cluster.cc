#include "node/participant/larger_cluster.h"

#include <xxhash.h>

#include "node/discovery/keys.h"
#include "node/experiment/experiment.h"

namespace starling::participant {

void LargerCluster::admit(const Config& running, const Config& larger, std::uint32_t id) {
  if (larger.nodes.size() != larger.shared.topology.nodes ||
      encrypted(larger) != encrypted(running))
    throw ConfigError("a larger cluster needs an entry for each node, and the same encryption");
  if (running.shared.objective.site_effects)
    throw ConfigError(
        "shared.objective.site_effects: a new site needs a new term, and so a new run");
  auto before = shared_values(running), all = before, after = shared_values(larger);
  all.insert(after.begin(), after.end());
  std::uint64_t digest = 0;
  for (const auto& [key, ignored] : all) {
    const bool may_change = key.starts_with("node.") || key.starts_with("shared.topology.");
    if (!may_change && before[key] != after[key])
      throw ConfigError(key +
                        " has changed; a running cluster accepts only new nodes and their graph");
    const std::string entry = key + "=" + after[key];
    digest = XXH3_64bits_withSeed(entry.data(), entry.size(), digest);
  }
  // An error would end this node once it has left the running cluster.
  key_book(larger, id);
  make_experiment(larger, id);
  const std::lock_guard lock(mutex_);
  config_ = larger;
  digest_ = digest | 1;
}

Config LargerCluster::config() const {
  const std::lock_guard lock(mutex_);
  return config_;
}

}  // namespace starling::participant
