#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "node/cli/error.h"
#include "node/files/checkpoints.h"
#include "topology/random.h"

namespace starling::simulation {

// The checkpoints of a simulated node. They survive the node.
class SimDisk final : public Checkpoints {
 public:
  // While the disk is full, each write fails.
  void set_full(bool full) { full_ = full; }

  // The next start of the node finds its newest checkpoint damaged: cut off, torn (its end is that
  // of an older one), or replaced by a write for another step or node. The node must notice that.
  void spoil_newest() { spoiled_ = true; }
  // The next start finds no checkpoints, or those that are here now.
  void replace() { next_.emplace(); }
  void set_back() { next_ = content_; }
  void back_up() { backup_ = content_; }
  void restore() { next_ = backup_; }
  const std::set<std::uint64_t>& kept_aside() const { return kept_aside_; }  // their steps
  // book: the nodes in the address book of this start.
  void node_starts(RandomStream draw, const SimDisk& other, std::vector<NodeId> book);

  Snapshot read(const HeldSnapshot& which) const override {
    return content_.files.at(which.step).snapshot;
  }
  std::vector<NodeId> earlier_book() const override;

 private:
  struct File {
    Snapshot snapshot;
    std::uint64_t view = 0;
    std::vector<NodeId> book;
  };
  struct Content {
    std::map<std::uint64_t, File> files;  // by step
    std::string agreement;
  };

  void store(const Snapshot& snapshot, std::uint64_t view) override;
  void remove(std::uint64_t step) override { content_.files.erase(step); }
  std::string set_aside(std::uint64_t step) override;
  void spoil(RandomStream draw, const SimDisk& other);

  bool full_ = false, spoiled_ = false;
  Content content_, backup_;
  std::set<std::uint64_t> kept_aside_;
  std::optional<Content> next_;
  std::vector<NodeId> book_;
};

}  // namespace starling::simulation
