#pragma once

#include <cstdint>
#include <filesystem>
#include <string>

#include "modules.h"

namespace starling::tools {

// The rows of random configurations: the example table, and its parts in a temporary folder.
//
// Errors    RunError if the table is missing or the folder cannot be written.
class SoakData {
 public:
  static constexpr std::uint32_t kSites = 8;

  SoakData();
  ~SoakData();
  SoakData(const SoakData&) = delete;
  SoakData& operator=(const SoakData&) = delete;

  const std::string& table() const { return table_; }
  // The same rows, with so many comments that each node reads only its share.
  std::string large_table() const { return folder_ / "large.libsvm"; }
  // Rows like hashed text. They use enough columns for short messages and for sums in pieces.
  static constexpr std::uint32_t kWideColumns = 1 << 16;
  std::string wide_table() const { return folder_ / "wide.libsvm"; }
  std::string parts() const { return folder_ / "site-*.libsvm"; }
  std::string sites() const { return folder_ / "site-{id}.libsvm"; }  // for local.data
  // Leaves the folder behind if this command reads from it.
  void keep_for(const std::string& command) { kept_ |= command.find(folder_) != std::string::npos; }

 private:
  std::string table_;
  std::filesystem::path folder_;
  bool kept_ = false;
};

}  // namespace starling::tools
