#pragma once

#include <memory>
#include <string_view>

#include "node/data/loaders/loaders.h"

namespace starling::data {

// In the place of each value of a column with records, bytes, spans of time, or other lists than
// those of equally many numbers.
inline constexpr std::string_view kNestedField = "#NESTED!";

// The table of a Parquet file, or that of the folder of a Delta table (column_source.h).
//
// Errors  ConfigError with the file: no Python, no pyarrow, or what pyarrow has refused.
std::unique_ptr<Source> open_parquet(const std::string& file, std::uint64_t bytes);

// The size of a file, but without the footer of Parquet, which an empty part has, too.
std::uint64_t without_footer(const std::string& file, std::uint64_t bytes);

}  // namespace starling::data
