#pragma once

#include <optional>
#include <string>
#include <vector>

#include "node/data/loaders/records.h"

namespace starling::data {

// Which fields of a table are used, and what for.
struct TableLayout {
  bool header = false;             // the first record has names
  std::vector<std::string> names;  // of all fields; empty without a header
  std::vector<std::size_t> features;
  std::optional<std::size_t> label;
  std::vector<std::string> notes;

  // What `ignore` accepts: "age", or "3" for a column without a name.
  std::string name(std::size_t field) const;
  std::string title(std::size_t field) const;  // column "age", or column 3
};

// Decides the layout from the first records.
//
// trained  for test data: the training data. Columns match by name if both have names, else by
//          number. The label column may be absent.
// Errors   ConfigError with the key or the line, and what to change.
TableLayout layout_of(const Records& records, const std::string& file, const TableOptions& options,
                      const Dataset* trained);

}  // namespace starling::data
