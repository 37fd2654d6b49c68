#pragma once

#include <algorithm>
#include <cstdio>
#include <set>
#include <string>
#include <vector>

#include "topology/text.h"

// Figures and tables in the reports of `plan`.
namespace starling::tools {

inline std::string figure(double value, const char* unit) {
  return with_digits(value, value < 999.5 ? 3 : 4) + " " + unit;
}

inline std::string duration(double s) {
  if (s < 1e-3) return figure(s * 1e6, "us");
  if (s < 1) return figure(s * 1e3, "ms");
  if (s < 7200) return figure(s, "s");
  return figure(s / 3600, "h");
}

inline std::string amount(double bytes) {
  const char* units[] = {"B", "kB", "MB", "GB", "TB", "PB"};
  int at = 0;
  for (; bytes >= 999.5 && at < 5; ++at) bytes /= 1000;
  return figure(bytes, units[at]);
}

inline std::string times(double ratio) {
  char text[32];
  std::snprintf(text, sizeof text, ratio < 9.95 ? "%.1f" : "%.0f", ratio);
  return text;
}

// words  the columns that are aligned to the left
inline std::string table_text(const std::vector<std::vector<std::string>>& rows,
                              const std::set<std::size_t>& words) {
  std::string text;
  for (const auto& row : rows) {
    for (std::size_t column = 0; column < row.size(); ++column) {
      std::size_t width = 0;
      for (const auto& other : rows) width = std::max(width, other[column].size());
      const std::string fill(width - row[column].size(), ' ');
      text +=
          (column ? "  " : "") + (words.contains(column) ? row[column] + fill : fill + row[column]);
    }
    text += "\n";
  }
  return text;
}

}  // namespace starling::tools
