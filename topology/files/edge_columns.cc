#include "topology/files/edge_columns.h"

#include <algorithm>
#include <cmath>
#include <set>

#include "topology/files/file_text.h"
#include "topology/files/link_list.h"
#include "topology/node_names.h"
#include "topology/text.h"

namespace starling::topology {
namespace {

using RowFields = std::vector<std::string_view>;
constexpr int kMaxTitleRows = 10;
constexpr std::string_view kFromColumns = "source from src fromnodeid";

// Takes the next row that has fields off the text.
std::string_view next_edge_row(std::string_view& text, std::size_t& line) {
  while (!text.empty()) {
    ++line;
    const std::string_view row = next_line(text);
    const std::size_t first = row.find_first_not_of(" \t\r,;|");
    if (first != std::string_view::npos && row[first] != '#' && row[first] != '%') return row;
  }
  return {};
}

bool begins_with_numbers(const RowFields& fields) {
  return fields.size() >= 2 && is_numeric(fields[0]) && is_numeric(fields[1]);
}

bool begins_with_tuples(const RowFields& fields) {
  const auto is_tuple = [](auto field) { return field.starts_with('(') && field.ends_with(')'); };
  return fields.size() >= 2 && is_tuple(fields[0]) && is_tuple(fields[1]);
}

char separator_of_row(std::string_view row, RowFields& fields) {
  if (split_edge_row(row, ' ', fields) &&
      (begins_with_numbers(fields) || begins_with_tuples(fields)))
    return ' ';
  const std::string_view ends = row.substr(0, std::min(row.find(" {"), row.find(" #")));
  for (const char separator : {';', '\t', ',', '|'})
    if (split_edge_row(ends, separator, fields) && fields.size() >= 2) return separator;
  split_edge_row(row, ' ', fields);
  return ' ';
}

std::optional<std::size_t> column_called(const RowFields& fields, std::string_view names) {
  for (std::string_view name = next_word(names); !name.empty(); name = next_word(names))
    for (std::size_t k = 0; k < fields.size(); ++k)
      if (lower_ascii(fields[k]) == name) return k;
  return {};
}

// Whether no later row has the words of the first one. As an edge, it would lie apart from all.
bool stands_apart(const RowFields& first, std::string_view rest, char separator) {
  RowFields fields;
  std::size_t rows = 0;
  while (!rest.empty()) {
    if (!split_edge_row(next_line(rest), separator, fields) || fields.size() < 2) continue;
    ++rows;
    for (const std::string_view end : {fields[0], fields[1]})
      if (lower_ascii(end) == lower_ascii(first[0]) || lower_ascii(end) == lower_ascii(first[1]))
        return false;
  }
  return rows > 1;
}

// Whether each row has a name in front, for which the header has no field. R writes such names in
// quotes, or counts 1, 2, ... Rows that all end alike rather have a weight that the header lacks.
bool has_row_names(const RowFields& header, std::string_view rest, char separator) {
  RowFields fields;
  std::set<std::string_view> names, last_fields;
  bool are_quoted = true, count = true;
  for (std::size_t line = 0; !rest.empty();) {
    const std::string_view row = next_edge_row(rest, line);
    if (row.empty()) break;
    if (!split_edge_row(row, separator, fields) || fields.size() != header.size() + 1 ||
        !names.insert(fields[0]).second)
      return false;
    last_fields.insert(fields.back());
    are_quoted = are_quoted && without_blanks(row).starts_with('"');
    count = count && fields[0] == std::to_string(names.size());
  }
  return !names.empty() && (are_quoted || (count && (last_fields.size() > 1 || header.size() > 2)));
}

// pandas calls columns without names 0, 1, 2.
bool counts_columns(const RowFields& fields) {
  return fields == RowFields{"0", "1"} || fields == RowFields{"0", "1", "2"};
}

// Whether a first line that counts the columns cannot be a link like the others: these have names,
// or no weight that is near 2, or they link 0 and 1, too.
bool is_unlike_links(const RowFields& first, std::string_view rest, char separator) {
  RowFields fields;
  std::size_t rows = 0, light_rows = 0;
  for (std::size_t line = 0; !rest.empty();) {
    if (!split_edge_row(next_edge_row(rest, line), separator, fields) || fields.size() < 2)
      continue;
    if (++rows == 1 && !is_numeric(fields[0]) && !is_numeric(fields[1])) return true;
    if (first.size() == 2) return false;
    if (std::minmax(fields[0], fields[1]) == std::minmax(first[0], first[1])) return true;
    light_rows += fields.size() == 2 || fields[2].starts_with('{') ||
                  std::abs(number_in<double>(fields[2]).value_or(1)) < 1;
  }
  return rows > 1 && light_rows == rows;
}

void use_header(EdgeColumns& columns, const RowFields& fields, std::size_t line) {
  columns.header_line = line;
  columns.count = fields.size();
  columns.weight =
      column_called(fields, fields[columns.to] == "1" ? "weight weights 2" : "weight weights");
  columns.type = column_called(fields, "type");
  std::string unused;
  for (std::size_t k = 0; k < fields.size() && unused.size() < 200; ++k)
    if (k != columns.from && k != columns.to && k != columns.weight && k != columns.type)
      unused += " " + (!fields[k].empty() ? quoted_name(fields[k])
                       : k == 0           ? "the row names"
                                          : "column " + std::to_string(k + 1));
  if (!unused.empty()) columns.notes.push_back("these columns are not read:" + unused);
}

// A header that names both ends may have a title above it, and its columns in any order.
std::optional<EdgeColumns> columns_by_name(std::string_view text) {
  RowFields fields;
  std::size_t line = 0;
  for (int above = 0; above <= kMaxTitleRows && !text.empty(); ++above) {
    EdgeColumns columns;
    columns.separator = separator_of_row(next_edge_row(text, line), fields);
    if (begins_with_numbers(fields)) break;
    const auto from = column_called(fields, kFromColumns);
    const auto to = column_called(fields, "target to dst destination tonodeid");
    if (!from || !to) continue;
    // A title such as "links from A to B" has both words, too.
    if (columns.separator == ' ' && *from + 1 != *to && *to + 1 != *from) continue;
    const bool is_shifted = has_row_names(fields, text, columns.separator);
    if (is_shifted) fields.emplace(fields.begin());
    columns.from = *from + is_shifted;
    columns.to = *to + is_shifted;
    if (above > 0)
      columns.notes.push_back("skipped the text above the header in line " + std::to_string(line));
    use_header(columns, fields, line);
    return columns;
  }
  return {};
}

// The position of the quote that closes the field. A doubled quote belongs to the text.
std::size_t closing_quote(std::string_view field) {
  std::size_t at = field.find('"', 1);
  while (at != std::string_view::npos && field.substr(at + 1).starts_with('"'))
    at = field.find('"', at + 2);
  return at;
}

// networkx calls the nodes of a grid (0, 0), (0, 1), ... Returns 0 for any other field.
std::size_t closing_parenthesis(std::string_view field) {
  constexpr std::size_t kLongestTuple = 200;
  if (!field.starts_with('(')) return 0;
  std::size_t depth = 0;
  for (std::size_t at = 0; at < std::min(field.size(), kLongestTuple); ++at) {
    if (field[at] == ' ' && field[at - 1] != ',') break;
    if (field[at] == '(') ++depth;
    if (field[at] == ')' && --depth == 0) return at;
  }
  return 0;
}

}  // namespace

std::string text_of_field(std::string_view field) {
  std::string text;
  for (; !field.empty(); field.remove_prefix(field.starts_with("\"\"") ? 2 : 1))
    text += field.front();
  return text;
}

bool names_ends_or_weight(const std::vector<std::string_view>& fields) {
  return column_called(fields, kFromColumns) || column_called(fields, "weight weights");
}

bool is_numeric(std::string_view word) {
  const auto value = number_in<double>(word);
  return value && std::isfinite(*value);
}

bool split_edge_row(std::string_view row, char separator, std::vector<std::string_view>& fields) {
  const std::string_view blanks = separator == '\t' ? " \r" : " \t\r";
  const std::string_view ends = separator == ' ' ? blanks : std::string_view(&separator, 1);
  const auto skip = [&](std::size_t count) { row.remove_prefix(std::min(count, row.size())); };
  fields.clear();
  for (;; skip(1)) {
    skip(row.find_first_not_of(blanks));
    if (row.empty() || (row.front() == '#' && (fields.empty() || separator == ' ')) ||
        (row.front() == '%' && fields.empty()))
      break;
    const std::size_t quote = row.front() == '"' ? closing_quote(row) : 0;
    if (quote == std::string_view::npos) return false;
    const std::size_t tuple = separator == ' ' ? closing_parenthesis(row) : 0;
    const std::size_t end =
        row.front() == '{' ? row.size() : row.find_first_of(ends, std::max(quote, tuple));
    const std::string_view field = without_blanks(row.substr(0, end));
    if (quote > 0 && field.size() != quote + 1) return false;
    fields.push_back(quote > 0 ? without_blanks(field.substr(1, quote - 1)) : field);
    skip(end);
  }
  while (!fields.empty() && fields.back().empty()) fields.pop_back();
  return true;
}

EdgeColumns find_edge_columns(std::string_view text) {
  if (const auto named = columns_by_name(text)) return *named;
  EdgeColumns columns;
  RowFields first, second;
  std::size_t line = 0;
  const std::string_view row = next_edge_row(text, line);
  columns.separator = separator_of_row(row, first);
  if (line == 1 && row.starts_with("\t0\t1") && text.find_first_of("0123456789") == 0)
    split_edge_row(row, columns.separator = '\t', first);  // pandas, with its index
  const char separator = columns.separator;
  if (first.size() < 2) return columns;
  if (!is_numeric(first[0]) && !is_numeric(first[1]) && has_row_names(first, text, separator))
    first.emplace(first.begin());
  const bool has_index = first.size() > 2 && (first[0].empty() || first[0] == "Unnamed: 0");
  const RowFields named(first.begin() + has_index, first.end());
  const bool counts = counts_columns(named) && (has_index || (line == 1 && row[1] != ' '));
  if (counts && !has_index && !is_unlike_links(first, text, separator)) {
    columns.notes.emplace_back(
        "line 1 is read as a link between 0 and 1; if it is the header of pandas, call the columns "
        "source and target; otherwise put such a header above it");
    return columns;
  }
  if (!counts) {
    if (is_numeric(named[0]) || is_numeric(named[1])) return columns;
    std::string_view rest = text;
    std::size_t second_line = line;
    split_edge_row(next_edge_row(rest, second_line), separator, second);
    const bool may_be_header = separator != ' ' || row.starts_with('"');
    if (!has_index && !begins_with_numbers(second) &&
        !(may_be_header && stands_apart(first, text, separator)))
      return columns;
    if (named.size() > (column_called(named, "weight weights") == 2u ? 3u : 2u))
      refuse_line(line,
                  "this line is no edge; call two columns source and target, or put # before it; "
                  "an adjacency table needs one row and one column for each node");
  }
  columns.from += has_index;
  columns.to += has_index;
  columns.notes.push_back("line " + std::to_string(line) + " is read as a header");
  use_header(columns, first, line);
  return columns;
}

}  // namespace starling::topology
