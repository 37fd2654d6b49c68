// A square matrix with the names of its nodes above it, to its left, or both:
//
//   ,A,B,C      pandas, Gephi, spreadsheets, and write.csv of R; the corner may have a title
//   A B C       write.table of R: the rows have one more cell than the header
//
// An edge list with a header can have the same shape. So a text is a table only if its rows and
// columns have the same names, or if it could be no edge list. An empty cell is 0.
#include <algorithm>
#include <cmath>
#include <iterator>
#include <map>

#include "topology/files/edge_columns.h"
#include "topology/files/link_list.h"
#include "topology/files/matrix_entries.h"
#include "topology/files/table_cells.h"
#include "topology/node_names.h"
#include "topology/text.h"
#include "topology/utf8.h"

namespace starling::topology {
namespace {

struct Table {
  std::vector<TableRow> rows;               // only their values
  std::vector<std::string> above, at_left;  // one of them may be empty
};

char separator_of_table(std::string_view row) {
  std::vector<std::string_view> cells;
  for (const char separator : {';', '\t', ','})
    if (split_edge_row(row, separator, cells) && cells.size() > 2) return separator;
  return ' ';
}

// Empty if the rows are too many for the width of the first one.
std::vector<TableRow> table_rows(std::string_view text) {
  std::vector<TableRow> rows;
  char separator = ' ';
  for (std::size_t line = 1; !text.empty(); ++line) {
    const std::string_view text_of_row = next_line(text);
    if (rows.empty()) separator = separator_of_table(text_of_row);
    TableRow row{{}, line};
    if (!split_edge_row(text_of_row, separator, row.cells)) return {};
    if (row.cells.empty()) continue;
    rows.push_back(std::move(row));
    if (rows.size() > rows.front().cells.size() + 1) return {};
  }
  return rows;
}

std::string name_of_cell(std::string_view cell) { return composed(text_of_field(cell)); }

bool counts_from(std::size_t first, NodeNames names) {
  return std::ranges::all_of(names, [&](auto& name) { return name == std::to_string(first++); });
}

std::vector<std::string> take_first_cells(std::vector<TableRow>& rows) {
  std::vector<std::string> names;
  for (TableRow& row : rows) {
    names.push_back(name_of_cell(row.cells.front()));
    row.cells.erase(row.cells.begin());
  }
  return names;
}

bool has_same_names(const Table& table) {
  std::vector<std::string> above = table.above, at_left = table.at_left;
  std::ranges::sort(above);
  std::ranges::sort(at_left);
  return above == at_left;
}

// As an edge list, such rows could name only the nodes 0 and 1.
bool has_only_shares(const std::vector<TableRow>& rows) {
  const auto is_share = [](std::string_view cell) {
    return std::abs(number_in<double>(with_decimal_point(cell)).value_or(0)) <= 1;
  };
  return std::ranges::all_of(
      rows, [&](const TableRow& row) { return std::ranges::all_of(row.cells, is_share); });
}

std::optional<Table> table_in(std::string_view text) {
  constexpr std::size_t kLeastUnlikeEdges = 3;
  Table table{table_rows(text), {}, {}};
  std::vector<TableRow>& rows = table.rows;
  if (rows.size() < 3) return std::nullopt;
  const std::vector<std::string_view> head = rows.front().cells;
  const auto has_name = [&](const TableRow& row) {
    return !is_entry(row.cells.front()) || row.cells.front() == std::to_string(&row - rows.data());
  };
  const auto is_wider = [&](const TableRow& row) { return row.cells.size() > head.size(); };
  if (head.size() == rows.size() + 1 && std::ranges::all_of(rows, has_name) &&
      std::all_of(head.begin() + 1, head.end(), is_entry)) {
    table.at_left = take_first_cells(rows);
    return table;
  }
  rows.erase(rows.begin());
  const std::size_t n = rows.size();
  const bool has_corner = head.size() == n + 1;
  if (has_corner ? !head[0].empty() && is_entry(head[0]) : head.size() != n) return std::nullopt;
  std::transform(head.begin() + has_corner, head.end(), std::back_inserter(table.above),
                 name_of_cell);
  if (has_corner || std::ranges::any_of(rows, is_wider)) table.at_left = take_first_cells(rows);
  // pandas calls the columns of edges 0, 1, 2. No matrix has a node's number on its diagonal.
  if (n <= kLeastUnlikeEdges && counts_from(0, table.above) && rows[1].cells.size() > 1 &&
      number_in<NodeId>(rows[1].cells[1]) > 1u)
    return std::nullopt;
  if (has_same_names(table)) return table;
  const bool are_values = std::ranges::all_of(
      rows, [](const TableRow& row) { return std::ranges::all_of(row.cells, is_entry); });
  const bool are_names =
      std::ranges::none_of(table.above, is_entry) ||
      ((n > kLeastUnlikeEdges || !table.at_left.empty() || has_only_shares(rows)) &&
       (counts_from(0, table.above) || counts_from(1, table.above)));
  if (n < kLeastUnlikeEdges || !are_values || !are_names || names_ends_or_weight(head))
    return std::nullopt;
  return table;
}

// Names that are the numbers 0 to n - 1 stay the ids. Others get theirs in the order of the file.
std::map<std::string, NodeId> ids_of(const std::vector<std::string>& names, std::size_t line) {
  std::map<std::string, NodeId> ids;
  for (const std::string& name : names)
    if (name.empty() || !ids.emplace(name, static_cast<NodeId>(ids.size())).second)
      refuse_line(line, name.empty() ? "a node of this table has no name"
                                     : "node " + quoted_name(name) + " is given twice");
  for (NodeId i = 0; i < names.size(); ++i)
    if (!ids.contains(std::to_string(i))) return ids;
  for (NodeId i = 0; i < names.size(); ++i) ids[std::to_string(i)] = i;
  return ids;
}

}  // namespace

std::optional<LinkList> parse_adjacency_table(std::string_view text, NodeId max_nodes) {
  std::optional<Table> table = table_in(text);
  if (!table) return std::nullopt;
  auto& [rows, above, at_left] = *table;
  const std::size_t n = rows.size();
  if (n > max_nodes)
    refuse_line(rows.back().line, "more than " + std::to_string(max_nodes) + " nodes");
  // R calls its columns V1, V2, ..., or puts points for the spaces in their names.
  const bool is_by_place = !above.empty() && !at_left.empty() && !has_same_names(*table);
  if (at_left.empty() || (is_by_place && (counts_from(0, at_left) || counts_from(1, at_left))))
    at_left = above;
  if (above.empty() || is_by_place) above = at_left;
  const std::map<std::string, NodeId> ids = ids_of(at_left, rows.front().line);
  MatrixEntries matrix;
  matrix.nodes = static_cast<NodeId>(n);
  matrix.last_line = rows.back().line;
  for (std::size_t i = 0; i < n; ++i) {
    const auto& [cells, line] = rows[i];
    if (cells.size() > n)
      refuse_line(line, std::to_string(cells.size()) + " entries in a row of a table of " +
                            std::to_string(n) + " nodes; allowed: a square matrix");
    for (std::size_t j = 0; j < cells.size(); ++j) {
      const auto truth = cells[j].empty() ? false : truth_in(cells[j]);
      const double value = truth ? *truth : parse_weight(with_decimal_point(cells[j]), line);
      if (value != 0) matrix.entries.push_back({ids.at(at_left[i]), ids.at(above[j]), value, line});
    }
  }
  matrix.names.resize(n);
  for (const auto& [name, id] : ids) matrix.names[id] = name;
  if (counts_from(0, matrix.names)) matrix.names.clear();
  LinkList list = links_of_matrix(std::move(matrix));
  if (is_by_place)
    list.notes.emplace_back("rows and columns have other names; they count in the same order");
  return list;
}

}  // namespace starling::topology
