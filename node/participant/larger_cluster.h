#pragma once

#include <atomic>
#include <mutex>

#include "node/config/config.h"

namespace starling::participant {

// The configuration with more nodes that the operator has given to a running node.
//
// Threads   any.
class LargerCluster {
 public:
  // Errors    ConfigError if this node could not continue its run with `larger`.
  void admit(const Config& running, const Config& larger, std::uint32_t id);
  void withdraw() { digest_ = 0; }
  // Equal on nodes that admit the same cluster; 0: none.
  std::uint64_t digest() const { return digest_; }
  // Requires  an earlier admit().
  Config config() const;

 private:
  mutable std::mutex mutex_;
  Config config_;
  std::atomic<std::uint64_t> digest_{0};
};

}  // namespace starling::participant
