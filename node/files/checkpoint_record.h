#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "modules.h"

namespace starling::files {

struct StoredValue {
  std::string text;        // canonical; of a file, its digest
  bool automatic = false;  // a default or "auto" gave it
};
// By full key.
using StoredSettings = std::map<std::string, StoredValue>;
// The one stored setting that is no key.
inline constexpr const char* kNodeSetting = "the node id";

// What the nodes derived from graph and data when the view of a checkpoint began.
struct StoredTuning {
  std::uint64_t graph = 0;  // a digest of the edges and of the settings for mixing
  std::string weights, acceleration;
  double gap_2 = 1, lambda_n = 0;
  int mixing_steps = 1;
  double step_size = 0;
};

// What a checkpoint says about its run.
struct CheckpointRecord {
  StoredSettings settings;
  std::optional<StoredTuning> tuning;
};

// As JSON. A reader ignores the fields that it does not know.
std::string record_text(const CheckpointRecord& record);
// Errors  RunError.
CheckpointRecord parse_record(const std::string& text);

}  // namespace starling::files
