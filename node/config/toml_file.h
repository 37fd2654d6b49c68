#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "modules.h"

namespace starling::config {

// A value as its source gives it, before the key is known.
struct RawValue {
  // untyped  from the command line or the environment: text that is read as the type of the key
  // other    a boolean, a date, an array, a table
  enum class Type { untyped, text, integer, real, other };
  Type type = Type::untyped;
  std::string text;  // integers in decimal, reals in the shortest form
  // Of an array of plain values: the fields of a CSV record.
  std::optional<std::string> list = {};

  bool is_plain() const { return type != Type::other || text == "true" || text == "false"; }
};

// One key and value of a source.
struct RawEntry {
  std::string key;
  RawValue value;
  std::string place;   // for messages: "file.toml:12", "--set", "environment STARLING_..."
  std::string folder;  // start of relative paths
};

// One [[node]] table.
struct RawNode {
  std::string place;  // "file.toml:40"
  std::vector<RawEntry> entries;
  std::vector<std::string> public_keys, addresses;  // given as lists
};

// A TOML file with flat keys: [shared.algorithm] kind = "extra" becomes shared.algorithm.kind.
struct FlatToml {
  std::vector<RawEntry> entries;
  std::vector<RawNode> nodes;
};

// name    for messages
// folder  start of relative paths
// Errors  ConfigError "NAME:LINE: ...": not TOML, larger than 1 MiB, a line longer than 8 KiB, or
//         a key that needs quotes.
FlatToml parse_toml(std::string_view text, const std::string& name, const std::string& folder);

}  // namespace starling::config
