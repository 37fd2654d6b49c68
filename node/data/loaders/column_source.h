#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "node/data/loaders/loaders.h"

namespace starling::data {

// A table that is stored in binary, column by column.
//
// The reader of tables sees its names and its first rows as CSV, and then gets the fields of each
// further row, with their numbers. So every rule for files also holds here, and none exists twice.
// Numbers keep all their bits.
class ColumnSource : public Source {
 public:
  bool has_binary_rows() const final { return true; }
  bool next_row(const BinaryRow& row) final;

 protected:
  struct Column {
    const double* values = nullptr;  // NaN: missing
    std::size_t stride = 1;
    bool has_levels = false;  // each value is a position in them
    std::vector<std::string_view> levels = {};
  };
  struct Block {
    std::uint64_t rows = 0;
    std::vector<Column> columns;
  };

  explicit ColumnSource(std::string name);
  virtual std::vector<std::string> names() const = 0;  // empty: the source has no text at all
  // Replaces the block by the next one that has rows; false at the end.
  virtual bool next_block(Block& block) = 0;

 private:
  std::size_t fetch(char* target, std::size_t size) final;
  std::string first_lines();

  Block block_;
  std::uint64_t row_ = 0;  // in it
  bool has_begun_ = false, has_ended_ = false;
  std::string head_, digits_;  // what is left of the first lines; the numbers of a row as text
};

// Lets the keys that name columns mean those of the file, although a list has become several. A
// list in `columns` or `ignore` stands for all its numbers.
//
// Errors  ConfigError if the label would be a part of a list.
void name_stored_columns(const Source& source, TableOptions& options, bool has_model);

// A table that a program holds in memory.
struct ColumnTable {
  struct Column {
    std::string name;
    const double* values = nullptr;   // NaN: missing
    std::vector<std::string> levels;  // not empty: each value is a position in it
  };
  std::string name;  // in the place of a file name
  std::uint64_t rows = 0;
  std::vector<Column> columns;
  std::optional<Dataset> matrix = {};  // instead of them: numbers that need no reading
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
  static const Dataset* rows(const std::string& name);           // null: no such matrix
};

// Those of the table that the reader sees.
std::vector<std::string> names_of_fields(const std::vector<StoredColumn>& columns);

}  // namespace starling::data
