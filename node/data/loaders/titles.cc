#include "node/data/loaders/titles.h"

#include <algorithm>

namespace starling::data {

namespace {

std::size_t filled_fields(const Record& record) {
  return record.size() - static_cast<std::size_t>(std::ranges::count(record, ""));
}

bool is_word(const std::string& field) { return !is_value(field, true); }

// numpy.savetxt puts # in front of its header, which may be any text.
bool is_comment(const Record& record, std::size_t width) {
  return record[0] == "#" && record.size() != width;
}

// Only words, and one of them stands above a number.
bool names_columns(const Record& record, const Record& below, std::size_t width) {
  const auto words = static_cast<std::size_t>(std::ranges::count_if(record, is_word));
  if (words < 2 || words != filled_fields(record) || below.size() != width ||
      record.size() + 1 < width || (is_comment(record, width) && record.size() != width + 1))
    return false;
  return 2 * filled_fields(below) > words &&
         std::ranges::any_of(
             below, [](const std::string& field) { return !is_word(field) && !is_missing(field); });
}

}  // namespace

std::size_t count_titles(const std::vector<Record>& records, std::size_t width) {
  if (width < 2) return 0;
  std::size_t widest = 0;  // of the titles that have as many fields as the table
  for (std::size_t k = 0; k + 1 < records.size(); ++k) {
    if (widest < filled_fields(records[k]) && names_columns(records[k], records[k + 1], width))
      return k;
    if (records[k].size() == width && !records[k][0].starts_with('#'))
      widest = std::max(widest, filled_fields(records[k]));
  }
  // Without such names, only a line without any separator is surely no row.
  std::size_t titles = 0;
  while (titles + 1 < records.size() && is_comment(records[titles], width)) ++titles;
  while (titles + 1 < records.size() && records[titles].size() == 1 &&
         std::ranges::any_of(records[titles][0],
                             [](char c) { return c == '#' || (c >= 'A' && c <= 'z'); }) &&
         (width > 2 || std::ranges::all_of(records[titles + 1], is_word)))
    ++titles;
  return titles;
}

}  // namespace starling::data
