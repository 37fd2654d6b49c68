#pragma once

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "topology/files/edge_columns.h"
#include "topology/files/file_text.h"

namespace starling::topology {

// A row of an adjacency table.
struct TableRow {
  std::vector<std::string_view> cells;
  std::size_t line = 0;
};

inline std::optional<bool> truth_in(std::string_view cell) {
  const std::string word = lower_ascii(cell);
  return word == "true" || word == "false" ? std::optional(word == "true") : std::nullopt;
}

inline std::string with_decimal_point(std::string_view cell) {
  std::string text(cell);
  std::ranges::replace(text, ',', '.');
  return text;
}

inline bool is_entry(std::string_view cell) {
  return cell.empty() || truth_in(cell) || is_numeric(with_decimal_point(cell));
}

}  // namespace starling::topology
