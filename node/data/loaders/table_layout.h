#pragma once

#include <optional>
#include <string>
#include <vector>

#include "node/data/loaders/records.h"

namespace starling::data {

// The fields that say something about a row, but are no variables.
struct RowFields {
  std::optional<std::size_t> time, entry, cluster, trials;
  std::vector<std::size_t> strata;
};

// Which fields of a table are used, and what for.
struct TableLayout {
  TableForm form;
  std::vector<std::string> names;  // of all fields; empty: they have none
  std::optional<std::size_t> label;
  RowFields row_fields;
  std::size_t width = 0;  // form.fields, and blank columns at the end
  std::vector<std::string> notes;

  // By name, or by number from 1. Errors: ConfigError if two columns have this name.
  std::optional<std::size_t> find(const std::string& wanted, const std::string& file) const;
  // What `ignore` accepts: "age", or "3" for a column without a name.
  std::string name(std::size_t field) const;
  std::string title(std::size_t field) const;  // column "age", or column 3
};

// Decides the layout from the first records.
//
// trained  for test data: the training data (trained_layout.h)
// Errors   ConfigError with the key or the line, and what to change.
TableLayout layout_of(const Records& records, const std::string& file, const TableOptions& options,
                      const Dataset* trained);

}  // namespace starling::data
