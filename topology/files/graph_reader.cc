#include "topology/files/graph_reader.h"

#include <map>
#include <set>
#include <utility>

#include "topology/files/edge_columns.h"
#include "topology/files/file_text.h"
#include "topology/files/link_list.h"
#include "topology/files/schedule_file.h"
#include "topology/text.h"
#include "topology/utf8.h"

namespace starling::topology {
namespace {

// The beginning of the text behind its first comments, in lower case.
std::string opening_of(std::string_view text) {
  for (text = without_blanks(text); text.starts_with('#'); text = without_blanks(text))
    next_line(text);
  return lower_ascii(text.substr(0, 4096));
}

// Keys such as Creator and Version may stand before "graph [".
bool opens_gml(std::string_view opening) {
  if (opening.empty() || opening.front() < 'a' || opening.front() > 'z') return false;
  for (auto at = opening.find('['); at != std::string_view::npos; at = opening.find('[', at + 1))
    if (without_blanks(opening.substr(0, at)).ends_with("graph")) return true;
  return false;
}

// LGL has "# node", and below it a line "neighbor [weight]" for each link. An edge list with such
// comments would have the node in each of these lines, or in none.
bool is_lgl(std::string_view text) {
  if (!text.starts_with("# ")) return false;
  std::set<std::string_view> nodes, neighbors;
  std::string_view node;
  bool lacks_node = false;
  while (!text.empty()) {
    std::string_view line = next_line(text);
    const std::string_view first = next_word(line), second = next_word(line);
    if (first.empty()) continue;
    if (!next_word(line).empty() || first == node) return false;
    if (first == "#") {
      nodes.insert(node = second);
      continue;
    }
    if (!second.empty() && !is_numeric(second)) return false;
    neighbors.insert(first);
    lacks_node |= second != node;
  }
  return lacks_node &&
         std::ranges::any_of(nodes, [&](auto one) { return neighbors.contains(one); });
}

// The parser of edge lists would take the words of these files for names of nodes.
void refuse_other_formats(std::string_view text, std::string_view opening) {
  const auto refuse = [](const std::string& format) {
    refuse_line(1, "this is " + format +
                       "; save the graph as GraphML, GML, Matrix Market, CSV or an edge list");
  };
  if (opening.starts_with("\x1F\x8B")) refuse_line(1, "this file is compressed; run gunzip on it");
  if (opening.starts_with("pk\x03\x04")) refuse("a zip archive or a workbook");
  if (opening.starts_with('\x80') && opening.size() > 1 && opening[1] < '\t')
    refuse("a Python pickle");
  if (opening.substr(0, 16).find('\0') != std::string_view::npos)
    refuse("a binary file, or UTF-16 without a byte order mark");
  if (opening.starts_with('{') || opening.starts_with('[')) refuse("JSON");
  if (opening.starts_with("*vertices") || opening.starts_with("*network")) refuse("a Pajek file");
  if (opening.starts_with('<')) refuse("a GEXF file");
  if (opening.starts_with(">>graph6") || opening.starts_with(">>sparse6"))
    refuse("a graph6 or sparse6 file");
  if (opening.starts_with("leda.graph")) refuse("a LEDA file");
  if (opening.starts_with("c created by") || opening.starts_with("p edge "))
    refuse("a DIMACS file");
  if (is_lgl(text.substr(0, 4096))) refuse("an LGL file");
  if (opening.starts_with("/*")) next_line(opening);
  const std::string_view word = next_word(opening, " \t\r\n{");
  if ((word == "graph" || word == "digraph" || word == "strict") &&
      opening.find('{') != std::string_view::npos)
    refuse("a DOT file");
}

std::string numbering_note(const std::vector<std::string>& names) {
  constexpr std::size_t kShown = 8;
  std::string note = "the nodes have these ids:";
  for (std::size_t i = 0; i < std::min(names.size(), kShown); ++i)
    note += (i == 0 ? " " : ", ") + std::to_string(i) + " is " + quoted_name(names[i]);
  return names.size() > kShown ? note + "; `starling graph inspect --json` lists all" : note;
}

void add_notes(LinkList& list) {
  std::string unread;
  for (const std::string& name : list.unread)
    if (unread.size() < 200) unread += " " + quoted_name(name);
  if (!unread.empty()) list.notes.push_back("these attributes of links are not read:" + unread);
  std::map<std::string, std::string_view> spellings;
  for (const std::string& name : list.names)
    if (const auto known = spellings.emplace(composed(name), name).first; known->second != name) {
      list.notes.push_back("two nodes are called " + quoted_name(known->first) +
                           ", in two spellings of Unicode; if they are one node, use one spelling");
      return;
    }
}

// Lines of words or numbers. A table loses a title or remarks only if it is nothing else with them.
LinkList parse_rows(std::string_view text, NodeId max_nodes) {
  std::optional<LinkList> list = parse_adjacency_list(text, max_nodes);
  if (list) return std::move(*list);
  try {
    list = parse_adjacency_table(text, max_nodes);
    if (!list) list = parse_dense_matrix(text, max_nodes);
    if (!list) return parse_edge_list(text, max_nodes);
  } catch (const GraphError&) {
    list = parse_framed_table(text, max_nodes);
    if (!list) throw;
    return std::move(*list);
  }
  if (list->names.empty() || !names_total(list->names.back())) return std::move(*list);
  return parse_framed_table(text, max_nodes).value_or(std::move(*list));
}

// text: of a format that has names only in comments
AnyGraphFile file_of_links(LinkList list, std::string_view text = {}) {
  if (list.names.empty()) list.names = names_in_comments(text, list.nodes);
  for (std::string& name : list.names) name = printable_name(name);
  // Gephi and others give each link the weight 1. Only a single pair can mix by that.
  if (list.nodes > 2) forget_unit_weights(list);
  simplify(list);
  add_notes(list);
  std::optional<std::vector<double>> weights;
  if (!list.links.empty() && list.links.front().weight) weights.emplace();
  std::vector<Edge> edges;
  std::vector<Arc> arcs;
  for (const LinkList::Link& link : list.links) {
    list.directed ? arcs.push_back({link.ends.u, link.ends.v}) : edges.push_back(link.ends);
    if (weights) weights->push_back(*link.weight);
  }
  AnyGraphFile file;
  if (list.directed)
    file.digraph = {Digraph::from_arcs(list.nodes, std::move(arcs)), std::move(weights)};
  else
    file.graph = {Graph::from_edges(list.nodes, std::move(edges)), std::move(weights)};
  file.names = std::move(list.names);
  file.notes = std::move(list.notes);
  if (!file.names.empty()) file.notes.push_back(numbering_note(file.names));
  return file;
}

}  // namespace

EdgeListFile AnyGraphFile::undirected() && {
  if (!graph)
    refuse_line(1, std::string(digraph ? "a directed graph" : "a schedule") +
                       "; allowed: one static, undirected graph");
  return std::move(*graph);
}

AnyGraphFile read_any_graph(std::string_view bytes, NodeId max_nodes) {
  if (bytes.starts_with("\x93NUMPY"))
    refuse_line(1, "this is a binary file of NumPy; write the matrix with numpy.savetxt");
  std::string storage;
  std::string_view text = plain_text(bytes, storage);
  if (const std::size_t end = text.find_first_of("\r\n"); text.starts_with("sep=") && end == 5)
    text.remove_prefix(end);  // a hint for Excel
  const std::string opening = opening_of(text);
  // XML declares its encoding, so expat needs the bytes.
  if (opening.starts_with('<') && opening.find("<gexf") == std::string::npos)
    return file_of_links(parse_graphml(bytes, max_nodes));
  if (opening.starts_with("%%matrixmarket") || opening.starts_with("%matrixmarket"))
    return file_of_links(parse_matrix_market(text, max_nodes), text);
  if (opens_gml(opening)) return file_of_links(parse_gml(text, max_nodes));
  refuse_other_formats(text, opening);
  AnyGraphFile file;
  if (is_schedule_text(text)) {
    file.schedule = read_schedule(text, max_nodes);
    return file;
  }
  file = file_of_links(parse_rows(text, max_nodes), text);
  if (is_schedule_text(lower_ascii(text)))
    file.notes.emplace_back(
        "this is one static graph; for a schedule, write '# round' in lowercase");
  return file;
}

}  // namespace starling::topology
