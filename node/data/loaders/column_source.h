#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "node/data/loaders/loaders.h"

namespace starling::data {

// A table that a program holds in memory, column by column.
//
// The reader of tables sees it as a CSV file, which is written block by block and never stored. So
// every rule for files also holds here, and none exists twice. Numbers keep all their bits.
struct ColumnTable {
  struct Column {
    std::string name;
    const double* values = nullptr;   // NaN: missing
    std::vector<std::string> levels;  // not empty: each value is a position in it
  };
  std::string name;  // in the place of a file name
  std::uint64_t rows = 0;
  std::vector<Column> columns;
};

// While this exists, Source::open() on this thread finds the table under its name.
class OfferedTable {
 public:
  explicit OfferedTable(const ColumnTable& table);
  ~OfferedTable();
  OfferedTable(const OfferedTable&) = delete;
  OfferedTable& operator=(const OfferedTable&) = delete;

  static bool has(const std::string& name);
  static std::unique_ptr<Source> open(const std::string& name);  // null: no such table
};

}  // namespace starling::data
