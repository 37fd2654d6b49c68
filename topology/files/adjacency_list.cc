// The adjacency lists of networkx. Both begin with three comments; the second has the time.
//
//   write_adjlist             a line for each node: the node and its neighbors
//   write_multiline_adjlist   the node and the number of its neighbors, then a line for each
//
// An undirected graph lists each link at its earlier node only. So a link to an earlier node shows
// that the graph is directed.
#include <algorithm>
#include <map>

#include "topology/files/edge_columns.h"
#include "topology/files/link_list.h"
#include "topology/files/table_cells.h"
#include "topology/text.h"

namespace starling::topology {
namespace {

struct Neighbors {
  std::vector<TableRow> nodes;
  std::vector<DeclaredNodes::Link> links;
  std::set<std::string> unread;
};

Neighbors neighbors_in_lines(const std::vector<TableRow>& rows) {
  Neighbors found{rows, {}, {}};
  for (const auto& [cells, line] : rows)
    for (std::size_t k = 1; k < cells.size(); ++k)
      found.links.push_back({std::string(cells[0]), std::string(cells[k]), line, std::nullopt});
  return found;
}

std::optional<Neighbors> neighbors_in_blocks(const std::vector<TableRow>& rows) {
  Neighbors found;
  std::optional<std::size_t> to_come = 0;
  for (const auto& [cells, line] : rows) {
    if (cells.size() != 2 || !to_come || cells[1].starts_with('{') != (to_come > 0u)) return {};
    if (to_come == 0u) {
      found.nodes.push_back({cells, line});
      to_come = number_in<std::size_t>(cells[1]);
      continue;
    }
    --*to_come;
    const std::string_view weight = weight_attribute(cells[1], found.unread);
    found.links.push_back(
        {std::string(found.nodes.back().cells[0]), std::string(cells[0]), line,
         weight.empty() ? std::nullopt : std::optional(parse_weight(weight, line))});
  }
  return to_come == 0u ? std::optional(std::move(found)) : std::nullopt;
}

}  // namespace

std::optional<LinkList> parse_adjacency_list(std::string_view text, NodeId max_nodes) {
  if (!next_line(text).starts_with('#') || !next_line(text).starts_with("# GMT ")) return {};
  std::vector<TableRow> rows;
  for (std::size_t line = 3; !text.empty(); ++line) {
    TableRow row{{}, line};
    if (!split_edge_row(next_line(text), ' ', row.cells)) return {};
    if (!row.cells.empty()) rows.push_back(std::move(row));
  }
  std::optional<Neighbors> found = neighbors_in_blocks(rows);
  if (!found) found = neighbors_in_lines(rows);
  std::map<std::string_view, std::size_t> line_of;
  for (const TableRow& node : found->nodes) line_of.emplace(node.cells[0], node.line);
  const auto is_declared = [&](const auto& link) { return line_of.contains(link.to); };
  if (rows.empty() || line_of.size() < found->nodes.size() ||
      !std::ranges::all_of(found->links, is_declared)) {
    // Old versions of networkx wrote the same comments above edge lists.
    const auto is_edge = [&](const TableRow& row) {
      const auto& cells = row.cells;
      const bool has_braces = cells.back().starts_with('{');
      return has_braces == rows[0].cells.back().starts_with('{') &&
             (cells.size() == 2 || (cells.size() == 3 && (has_braces || is_numeric(cells[2]))));
    };
    const auto other = std::ranges::find_if_not(rows, is_edge);
    if (other == rows.end()) return {};
    refuse_line(other->line,
                "this adjacency list of networkx does not list each node once; if names have "
                "spaces, use write_graphml");
  }
  DeclaredNodes nodes(max_nodes, "line");
  for (const TableRow& node : found->nodes) nodes.add(std::string(node.cells[0]), node.line);
  LinkList list = nodes.numbered(found->links, rows.back().line);
  list.unread = std::move(found->unread);
  list.directed = std::ranges::any_of(
      found->links, [&](const auto& link) { return line_of[link.to] < line_of[link.from]; });
  if (list.directed)
    list.notes.emplace_back("this adjacency list has links to earlier nodes, so all are one-way");
  return list;
}

}  // namespace starling::topology
