#pragma once

#include <string>
#include <vector>

#include "modules.h"

namespace starling::cli {

// Whether the path is a folder, or a pattern (* ? [) that is not itself the name of a file.
bool names_parts(const std::string& path);

// The files of a folder or pattern, in natural order: part-2 comes before part-10. Hidden files and
// the bookkeeping of other programs, such as _SUCCESS and *.crc, are no parts. Any other path is
// its own only part.
//
// Errors  ConfigError that begins with the path: no part, a folder, or a part and its packed copy.
std::vector<std::string> parts_of(const std::string& path);

}  // namespace starling::cli
