#pragma once

#include <atomic>
#include <mutex>

#include "node/config/config.h"

namespace starling::participant {

// The configuration with more nodes, or with removed ones, that the operator has given to a running
// node.
//
// Threads   any.
class LargerCluster {
 public:
  // Errors    ConfigError if this node could not continue its run with `larger`.
  void admit(const Config& running, const Config& larger, std::uint32_t id);
  // The same for the next node, which has announced itself in the meeting folder.
  void admit_next(const Config& running);
  void withdraw() { digest_ = 0; }
  // Equal on nodes that admit the same cluster; 0: none.
  std::uint64_t digest() const { return digest_; }
  std::vector<NodeId> removed() const;
  // Requires  an earlier admit().
  Config config() const;

 private:
  mutable std::mutex mutex_;
  Config config_;
  std::atomic<std::uint64_t> digest_{0};
};

// The same configuration for another number of nodes.
// Errors    ConfigError, for example if the kind of graph has no such size.
Config with_nodes(const Config& config, std::uint32_t nodes);

// The configuration of a program that meets the others in this folder. Their cluster may have grown
// beyond the configured size, and a process with the next id makes it grow.
// Errors    ConfigError if `id` is farther beyond a running cluster.
Config sized_by_meeting(const Config& config, const std::string& meet, std::uint32_t id);

}  // namespace starling::participant
