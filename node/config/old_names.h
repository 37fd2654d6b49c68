#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "node/config/toml_file.h"

namespace starling::config {

// A key or a value of an earlier release. It keeps working, with a warning.
struct OldName {
  std::string_view key, value;  // value: empty where the key itself changed
  std::string_view now;         // empty: the key had only this value and no longer exists
};
std::span<const OldName> old_names();

// The entries of one source under today's names. Adds a warning for each old name.
//
// Errors  ConfigError if the source has a key under both names, or a value that never existed.
std::vector<RawEntry> with_new_names(const std::vector<RawEntry>& entries,
                                     std::vector<std::string>& warnings);

}  // namespace starling::config
