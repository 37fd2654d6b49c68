#pragma once

#include <cstddef>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "topology/graph.h"

namespace starling::topology {

// What the parser of a format finds in a file. It may have loops and parallel links.
struct LinkList {
  struct Link {
    Edge ends;  // from u to v
    std::size_t line = 0;
    std::optional<double> weight;
  };
  NodeId nodes = 0;
  bool directed = false;
  bool both_ends = false;  // the format lists each edge twice, so that needs no note
  std::vector<Link> links;
  std::vector<std::string> names, notes;  // as in AnyGraphFile
  std::set<std::string> unread;           // attributes of the links besides the weight
};

// The parsers. docs/reference/graphs.md says what each one accepts.
// Errors    GraphError with the line.
LinkList parse_edge_list(std::string_view text, NodeId max_nodes);
LinkList parse_gml(std::string_view text, NodeId max_nodes);
LinkList parse_graphml(std::string_view text, NodeId max_nodes);
LinkList parse_matrix_market(std::string_view text, NodeId max_nodes);
// Nothing if the text does not have the shape of a square matrix.
std::optional<LinkList> parse_dense_matrix(std::string_view text, NodeId max_nodes);
// The same for a matrix with the names of its nodes.
std::optional<LinkList> parse_adjacency_table(std::string_view text, NodeId max_nodes);
// One of these two with a title, totals or remarks. Nothing if the text has none of them.
std::optional<LinkList> parse_framed_table(std::string_view text, NodeId max_nodes);
bool names_total(std::string_view name);  // "Total", "Sum" and the like
// Nothing unless write_adjlist or write_multiline_adjlist of networkx has written the text.
std::optional<LinkList> parse_adjacency_list(std::string_view text, NodeId max_nodes);

// How far a sum of given weights may be off: they may be float32, or have six decimals.
inline constexpr double kWeightRounding = 5e-6;

[[noreturn]] void refuse_line(std::size_t line, const std::string& what);

// Errors    GraphError unless the word is a finite number; its text begins with `context`.
double parse_weight(std::string_view word, std::size_t line, const std::string& context = {});

// The weight among attributes as networkx writes them: {'weight': 4, 'color': 'red'}. Empty if
// there is none. The names of the other attributes go to `unread`.
std::string_view weight_attribute(std::string_view attributes, std::set<std::string>& unread);

// Weights that are all 0 or 1 only say which links exist.
void forget_unit_weights(LinkList& list);

// Removes loops, parallel links and links of weight 0 with a note, and sorts the others. An edge
// gets u < v.
// Errors    GraphError if only some links have weights, or parallel links have different ones.
void simplify(LinkList& list);

// Collects a file that declares its nodes, before or after the links that use their ids.
class DeclaredNodes {
 public:
  struct Link {
    std::string from, to;
    std::size_t line = 0;
    std::optional<double> weight;
  };
  // element: what the format calls a node, for messages.
  DeclaredNodes(NodeId max_nodes, const char* element) : max_nodes_(max_nodes), element_(element) {}

  void add(const std::string& id, std::size_t line);
  void label_latest(std::string_view label) { labels_.back() = label; }
  // Ids that are exactly 0..n-1 stay. Other nodes are numbered in the order of the file. If a
  // program has made the ids, and the labels tell the nodes apart, those are the names.
  LinkList numbered(const std::vector<Link>& links, std::size_t last_line) const;

 private:
  std::optional<std::vector<NodeId>> own_numbers() const;

  NodeId max_nodes_;
  std::string element_;
  std::vector<std::string> ids_, labels_;
  std::unordered_map<std::string, NodeId> place_;
};

}  // namespace starling::topology
