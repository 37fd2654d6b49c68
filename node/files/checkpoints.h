#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "consensus/program/settings.h"
#include "consensus/program/snapshot.h"
#include "node/files/safetensors.h"

namespace starling::files {

// The newest snapshots of one node, from which it continues when all nodes were stopped. Derived
// classes decide where they are stored.
//
// Errors  RunError when a snapshot cannot be read or written.
class Checkpoints {
 public:
  virtual ~Checkpoints() = default;

  // In ascending order of steps.
  const std::vector<HeldSnapshot>& held() const { return held_; }
  virtual Snapshot read(const HeldSnapshot& which) const = 0;
  // Adds a snapshot, then keeps only the newest `keep`.
  void write(const Snapshot& snapshot, std::uint64_t view, std::size_t keep);
  // Removes the snapshots of later steps: a run that continues from `step` computes others.
  void forget_after(std::uint64_t step);
  void forget_all();

 protected:
  void holds(std::vector<HeldSnapshot> found);

 private:
  virtual void store(const Snapshot& snapshot, std::uint64_t view) = 0;
  virtual void remove(std::uint64_t step) = 0;

  std::vector<HeldSnapshot> held_;
};

// The content of a checkpoint file. The tensors refer to the snapshot.
struct CheckpointContent {
  std::map<std::string, std::string> metadata;
  std::vector<TensorView> tensors;
};
CheckpointContent content_of(const Snapshot& snapshot, std::uint64_t view, std::uint64_t digest,
                             Precision precision);
// Also sets `view`.
// Errors  RunError if the file is damaged, or belongs to another step or digest.
Snapshot snapshot_in(const Safetensors& file, std::uint64_t step, std::uint64_t digest,
                     std::uint64_t& view);

// Checkpoints on disk, one file step-<step>.safetensors each. The states are tensors; the metadata
// has scalars, a checksum and the digest of the configuration.
//
// Errors  RunError with path and reason.
class CheckpointFolder final : public Checkpoints {
 public:
  // digest  of everything that must be equal when a run continues
  // say     receives a line for each file that is not a usable checkpoint
  CheckpointFolder(std::string folder, std::uint64_t digest, Precision precision,
                   const std::function<void(const std::string&)>& say);

  Snapshot read(const HeldSnapshot& which) const override;

 private:
  void store(const Snapshot& snapshot, std::uint64_t view) override;
  void remove(std::uint64_t step) override;
  std::string path_of(std::uint64_t step) const;

  const std::string folder_;
  const std::uint64_t digest_;
  const Precision precision_;
};

}  // namespace starling::files
