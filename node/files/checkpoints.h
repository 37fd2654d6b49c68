#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "consensus/program/settings.h"
#include "consensus/program/snapshot.h"
#include "node/files/checkpoint_record.h"
#include "node/files/safetensors.h"

namespace starling::files {

// The view of a snapshot from which no run continues exactly. Only its model counts.
inline constexpr std::uint64_t kModelOnly = UINT64_MAX;

// The state x.
// Errors  RunError if it has none.
std::vector<std::byte> model_in(Snapshot snapshot);

// The newest snapshots of one node, from which it continues when all nodes were stopped. Derived
// classes decide where they are stored.
//
// Errors  RunError when a snapshot cannot be read or set aside.
class Checkpoints {
 public:
  virtual ~Checkpoints() = default;

  // In ascending order of steps.
  const std::vector<HeldSnapshot>& held() const { return held_; }
  virtual Snapshot read(const HeldSnapshot& which) const = 0;
  // Adds a snapshot, then keeps only the newest `keep` of its kind. So those with kModelOnly never
  // displace the others. The next one of the others replaces them. If the disk fails, nothing
  // changes, and on_failure() hears of the first such write in a row.
  void write(const Snapshot& snapshot, std::uint64_t view, std::size_t keep);
  // Removes the snapshots of later steps: a run that continues from `step` computes others.
  void forget_after(std::uint64_t step);
  void forget_before(std::uint64_t step);
  void forget_all();
  // The same, but they stay for the user. Returns where the newest one is; empty: there was none.
  std::string set_aside_after(std::uint64_t step);
  std::function<void(std::uint64_t step)> on_write = [](std::uint64_t) {};
  std::function<void(const std::string&)> on_failure = [](const std::string&) {};

  // What the hosts of these snapshots have agreed on their data (own_rows.h); empty: not known.
  const std::string& agreement() const { return agreement_; }
  void set_agreement(std::string text) { agreement_ = std::move(text); }
  // The nodes of the address book with which the newest snapshot was written; empty: the present
  // one.
  virtual std::vector<std::uint32_t> earlier_book() const = 0;

  // The tuning of the snapshots that follow, and that of a held one. Only storage that outlives the
  // program needs it: one program always derives the same.
  virtual void set_tuning(const StoredTuning&) {}
  virtual std::optional<StoredTuning> tuning(const HeldSnapshot&) const { return std::nullopt; }

 protected:
  void holds(std::vector<HeldSnapshot> found);

 private:
  virtual void store(const Snapshot& snapshot, std::uint64_t view) = 0;
  virtual void remove(std::uint64_t step) = 0;
  virtual std::string set_aside(std::uint64_t step) = 0;

  std::string agreement_;
  std::vector<HeldSnapshot> held_;
  bool has_failed_ = false;  // the latest write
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

// Raise it when the states or scalars of a snapshot change their meaning, and convert older ones in
// old_snapshots.cc. Format 1 has no number and no record.
inline constexpr int kCheckpointFormat = 2;

// A checkpoint file, without its values.
struct FoundCheckpoint {
  std::string path;
  HeldSnapshot held;
  std::string damage;  // empty: the file is sound, and the members below are set
  std::uint64_t digest = 0;
  std::optional<CheckpointRecord> record;  // nothing: format 1
  std::vector<std::string> states;
  std::vector<std::uint32_t> earlier_book;  // as in Checkpoints; for the caller to set
};

// The checkpoints in a folder, newest first; none if it does not exist. Writes nothing.
//
// Errors  ConfigError for a format that this program does not know; RunError.
std::vector<FoundCheckpoint> find_checkpoints(const std::string& folder);

// Checkpoints on disk, one file step-<step>.safetensors each. The states are tensors; the metadata
// has the format, scalars, a checksum, the record and its digest. A damaged file gets the ending
// .damaged before another takes its place. The agreement may be long, so it has one file beside
// them. The first checkpoint makes the folder.
//
// Errors  RunError with path and reason.
class CheckpointFolder final : public Checkpoints {
 public:
  // Requires  `found` are the files of this folder, and the sound ones fit the settings.
  // Errors    also ConfigError if the agreement is damaged.
  CheckpointFolder(std::string folder, std::vector<FoundCheckpoint> found, StoredSettings settings,
                   Precision precision);

  Snapshot read(const HeldSnapshot& which) const override;
  void set_tuning(const StoredTuning& tuning) override { record_.tuning = tuning; }
  std::optional<StoredTuning> tuning(const HeldSnapshot& which) const override;
  std::vector<std::uint32_t> earlier_book() const override;

 private:
  void store(const Snapshot& snapshot, std::uint64_t view) override;
  void remove(std::uint64_t step) override;
  std::string set_aside(std::uint64_t step) override;
  std::string path_of(std::uint64_t step) const;

  const std::string folder_;
  std::vector<FoundCheckpoint> found_;  // and not replaced since
  CheckpointRecord record_;
  std::string stored_agreement_;
  const Precision precision_;
};

}  // namespace starling::files
