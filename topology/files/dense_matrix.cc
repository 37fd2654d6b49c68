// A square matrix as text, one row per line, as numpy.savetxt writes it.
//
// Such a file has no header, and with two or three nodes it has the shape of an edge list. It is
// then a matrix only if it makes no sense as an edge list.
#include <algorithm>
#include <cmath>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "topology/files/edge_columns.h"
#include "topology/files/link_list.h"
#include "topology/files/matrix_entries.h"
#include "topology/graph.h"
#include "topology/text.h"

namespace starling::topology {
namespace {

constexpr std::size_t kMostEdgeFields = 3;

struct TextRow {
  std::string_view text;
  std::size_t line = 0;
};

// Empty for a row that cannot be split. A decimal comma becomes a point.
std::vector<std::string> cells_of(std::string_view row) {
  row = row.substr(0, row.find('#'));
  const auto has = [&](char c) { return row.find(c) != std::string_view::npos; };
  const char separator = has(';') ? ';' : has(',') && !has('\t') ? ',' : ' ';
  std::vector<std::string_view> fields;
  if (!split_edge_row(row, separator, fields)) return {};
  std::vector<std::string> cells(fields.begin(), fields.end());
  for (std::string& cell : cells) std::ranges::replace(cell, ',', '.');
  return cells;
}

// The rows, if there are as many as the first one has cells.
std::optional<std::vector<TextRow>> square_rows(std::string_view text) {
  std::vector<TextRow> rows;
  std::size_t columns = 0;
  for (std::size_t line = 1; !text.empty(); ++line) {
    const std::string_view row = next_line(text);
    std::string_view words = row;
    const std::string_view first = next_word(words, " \t\r#,;");
    const bool is_comment = row.find('#') < row.find(first) || row.starts_with('%');
    if (is_comment && (first == "nodes" || first.starts_with("directed") || first == "starling"))
      if (columns <= kMostEdgeFields) return std::nullopt;
    if (first.empty() || is_comment) continue;
    if (rows.empty()) {
      const auto cells = cells_of(row);
      if (cells.size() < 2 || !is_numeric(cells[1]) || cells[0].empty() || first.starts_with('('))
        return std::nullopt;
      columns = cells.size();
    }
    rows.push_back({row, line});
    if (rows.size() > columns) return std::nullopt;
  }
  if (rows.empty() || rows.size() < columns) return std::nullopt;
  return rows;
}

bool is_small_matrix(const std::vector<TextRow>& rows) {
  const std::size_t n = rows.size();
  std::vector<double> values;
  for (const TextRow& row : rows) {
    const auto cells = cells_of(row.text);
    if (cells.size() != n || !std::ranges::all_of(cells, is_numeric)) return false;
    for (const std::string& cell : cells) values.push_back(parse_weight(cell, row.line));
  }
  const auto is_fraction = [](double value) { return value != std::floor(value); };
  if (is_fraction(values[0]) || is_fraction(values[1])) return true;
  if (n < kMostEdgeFields) return false;
  // As an edge list, it would have no other nodes than 0 and 1 in its three lines.
  for (std::size_t i = 0; i < n; ++i)
    for (std::size_t j = 0; j < n; ++j)
      if (std::abs(values[i * n + j]) > 1 ||
          (values[i * n + j] != values[j * n + i] && !is_fraction(values[n]) &&
           !is_fraction(values[n + 1]) && !is_fraction(values[2 * n + 1])))
        return false;
  return true;
}

}  // namespace

std::optional<LinkList> parse_dense_matrix(std::string_view text, NodeId max_nodes) {
  const auto rows = square_rows(text);
  if (!rows) return std::nullopt;
  const std::size_t n = rows->size();
  if (n <= kMostEdgeFields && !is_small_matrix(*rows)) return std::nullopt;
  if (n > max_nodes)
    refuse_line(rows->back().line, "more than " + std::to_string(max_nodes) + " nodes");
  MatrixEntries matrix;
  matrix.nodes = static_cast<NodeId>(n);
  matrix.last_line = rows->back().line;
  for (NodeId i = 0; i < n; ++i) {
    const auto [row, line] = (*rows)[i];
    const auto cells = cells_of(row);
    if (cells.size() != n)
      refuse_line(line, std::to_string(cells.size()) + " entries in a row of a matrix of " +
                            std::to_string(n) + " rows; allowed: a square matrix");
    for (NodeId j = 0; j < n; ++j)
      if (const double value = parse_weight(cells[j], line); value != 0)
        matrix.entries.push_back({i, j, value, line});
  }
  return links_of_matrix(std::move(matrix));
}

}  // namespace starling::topology
