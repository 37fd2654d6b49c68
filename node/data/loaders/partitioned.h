#pragma once

#include <memory>

#include "node/cli/data_parts.h"
#include "node/data/loaders/loaders.h"

namespace starling::data {

// The table with the columns that its folders name in front, unless it has them itself. Any other
// format has no names of columns, and comes back as it is.
//
// Errors  ConfigError with the file, if it has no line of names.
std::unique_ptr<Source> with_partition(std::unique_ptr<Source> part, const Partition& partition);

// The keys of the partitions of this folder or pattern that have a word among their values. One
// node's own parts may not show that.
std::vector<std::string> keys_with_words(const std::string& path);

}  // namespace starling::data
