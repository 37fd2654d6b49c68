#include "node/cli/csv_field.h"

#include <charconv>
#include <cmath>

namespace starling::cli {

std::string csv_field(std::string_view text) {
  if (!text.empty() && text.find_first_of(",;\t\"\r\n") == text.npos) return std::string(text);
  std::string field = "\"";
  for (const char c : text) field.append(c == '"' ? 2 : 1, c);
  return field + '"';
}

std::string spreadsheet_field(std::string_view text) {
  double number = 0;
  const char* const end = text.data() + text.size();
  const bool numeric =
      std::from_chars(text.data(), end, number).ptr == end && std::isfinite(number);
  const bool formula = text.size() > 1 && !numeric &&
                       text.find_first_of("=+-@") == text.find_first_not_of(" \t\r\n");
  return csv_field((formula ? "'" : "") + std::string(text));
}

}  // namespace starling::cli
