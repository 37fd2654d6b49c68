#pragma once

#include <string>
#include <utility>
#include <vector>

#include "modules.h"

namespace starling::cli {

// Whether the path is a folder, or a pattern (* ? [) that is not itself the name of a file.
bool names_parts(const std::string& path);

// The files of a folder or pattern, in natural order: part-2 comes before part-10. Hidden files and
// the bookkeeping of other programs, such as _SUCCESS and *.crc, are no parts. Folders such as
// year=2024 give their files. Any other path is its own only part, and so is a Delta table.
//
// Errors  ConfigError that begins with the path: no part, another folder, a part and its packed
//         copy, or the files of a table whose log says which of them count.
std::vector<std::string> parts_of(const std::string& path);

inline constexpr const char* kDeltaLog = "_delta_log";
bool is_delta_table(const std::string& path);

// The keys and values in the names of the folders between `path` and one of its parts, as Hive
// writes them. A null is an empty value.
using Partition = std::vector<std::pair<std::string, std::string>>;
Partition partition_of(const std::string& path, const std::string& part);

}  // namespace starling::cli
