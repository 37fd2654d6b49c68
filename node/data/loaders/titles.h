#pragma once

#include <vector>

#include "node/data/loaders/records.h"

namespace starling::data {

// The number of records that stand above a table of this width: titles, dates and comments. They
// have words, and do not fill a line as the names of the columns do.
std::size_t count_titles(const std::vector<Record>& records, std::size_t width);

}  // namespace starling::data
