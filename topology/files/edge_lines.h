#pragma once

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <tuple>
#include <utility>
#include <vector>

#include "topology/files/link_list.h"
#include "topology/graph.h"
#include "topology/text.h"

namespace starling::topology {

// The common part of edge lists and schedule files: "# nodes N" and lines "u v [weight]".
class EdgeLines {
 protected:
  struct Line {
    Edge edge;  // u < v, or (from, to) in a directed file
    std::size_t number = 0;
    double weight = 0;
  };

  EdgeLines(std::string_view text, NodeId max_nodes, bool directed)
      : directed_(directed), max_nodes_(max_nodes), text_(text) {}

  // Calls header(key, rest) for "# key rest" and data(line) for all other lines.
  template <class Header, class Data>
  void read_lines(Header header, Data data) {
    while (!text_.empty()) {
      ++line_number_;
      const std::string_view row = next_line(text_);
      std::string_view line = row;
      std::string_view first = next_word(line);
      if (first.empty()) continue;
      if (first.front() != '#') {
        data(row);
        continue;
      }
      first.remove_prefix(1);
      header(first.empty() ? next_word(line) : first, line);
    }
  }

  // Reads the keys of both formats; false for another key or a comment.
  bool read_header(std::string_view key, std::string_view rest) {
    const std::string_view value = next_word(rest), third = next_word(rest);
    if (key == "starling" && value == "topology") {
      if (third != "1") fail("format version " + excerpt(third) + "; allowed: 1");
      return true;
    }
    if (key != "nodes" || !third.empty()) return false;
    set_nodes(value);
    return true;
  }

  void set_nodes(std::string_view word) {
    if (nodes_) fail("the number of nodes is given twice");
    const std::uint64_t value = whole(word, "number of nodes");
    if (value < 1 || value > max_nodes_)
      fail("nodes = " + std::to_string(value) + "; allowed: 1.." + std::to_string(max_nodes_));
    nodes_ = static_cast<NodeId>(value);
  }

  void read_edge(std::string_view rest) {
    const std::string_view first = next_word(rest), second = next_word(rest);
    if (second.empty()) fail("one word; allowed: u v [weight]");
    Line line{{node(first), node(second)}, line_number_};
    if (line.edge.u == line.edge.v) fail(name(line.edge) + " is a loop");
    if (!directed_ && line.edge.u > line.edge.v) std::swap(line.edge.u, line.edge.v);
    const std::string_view third = weight_word(rest);
    if (!third.empty()) line.weight = parse_weight(third, line_number_, context_);
    if (!lines_.empty() && third.empty() == weighted_)
      fail(third.empty() ? "no weight, where earlier edges have one"
                         : "a weight, where earlier edges have none");
    weighted_ = !third.empty();
    lines_.push_back(line);
  }

  // Sorts the lines by edge and refuses repeated ones.
  void sort_lines() {
    std::sort(lines_.begin(), lines_.end(), [](const Line& a, const Line& b) {
      return std::tuple(a.edge, a.number) < std::tuple(b.edge, b.number);
    });
    for (std::size_t k = 1; k < lines_.size(); ++k) {
      const Line &line = lines_[k], &before = lines_[k - 1];
      if (line.edge != before.edge) continue;
      const auto [first, second] = std::minmax(line.number, before.number);
      fail(name(line.edge) + " repeats line " + std::to_string(first) +
               (line.weight != before.weight ? " with another weight" : ""),
           second);
    }
  }

  [[noreturn]] void fail(const std::string& what) const { fail(what, line_number_); }
  [[noreturn]] void fail(const std::string& what, std::size_t line) const {
    throw GraphError("line " + std::to_string(line) + ": " + context_ + what);
  }
  [[noreturn]] void refuse_node(std::uint64_t node, std::size_t line) const {
    fail("node " + std::to_string(node) + " is out of range; allowed: 0.." +
             std::to_string(nodes_.value_or(max_nodes_) - 1),
         line);
  }

  std::string name(const Edge& edge) const {
    return (directed_ ? "arc " : "edge ") + std::to_string(edge.u) + " " + std::to_string(edge.v);
  }

  std::uint64_t whole(std::string_view word, const char* what) const {
    const auto value = number_in<std::uint64_t>(word);
    if (!value) fail(excerpt(word) + " is not a " + what);
    return *value;
  }

  bool directed_;
  NodeId max_nodes_;
  std::optional<NodeId> nodes_;
  bool weighted_ = false;
  std::vector<Line> lines_;
  std::size_t line_number_ = 0;
  std::string context_;  // the first words of error messages

  NodeId node(std::string_view word) const {
    const std::uint64_t value = whole(word, "node number");
    if (value >= nodes_.value_or(max_nodes_)) refuse_node(value, line_number_);
    return static_cast<NodeId>(value);
  }

  // The third word. networkx writes attributes there, as {'weight': 4, 'color': 'red'}.
  std::string_view weight_word(std::string_view rest) const {
    std::string_view words = rest;
    const std::string_view word = next_word(words);
    if (std::set<std::string> unread; word.starts_with('{')) return weight_attribute(rest, unread);
    if (!next_word(words).empty()) fail("more than three words; allowed: u v [weight]");
    return word;
  }

 private:
  std::string_view text_;
};

// The first lines of a graph file; a comment may have several lines.
inline std::string file_header(NodeId nodes, bool directed, std::string_view comment) {
  std::string text = "# starling topology 1\n# nodes " + std::to_string(nodes) + "\n# directed " +
                     (directed ? "true" : "false") + "\n";
  while (!comment.empty()) text.append("# ").append(next_line(comment)).append("\n");
  return text;
}

inline void append_edge(std::string& text, NodeId u, NodeId v, const double* weight) {
  text += std::to_string(u);
  text += ' ';
  text += std::to_string(v);
  if (weight != nullptr) {
    text += ' ';
    append_shortest(text, *weight);
  }
  text += '\n';
}

}  // namespace starling::topology
