// GML is a list of keys, each with a number, a quoted text or another list in brackets.
#include <algorithm>
#include <map>
#include <set>

#include "topology/files/file_text.h"
#include "topology/files/link_list.h"
#include "topology/text.h"
#include "topology/utf8.h"

namespace starling::topology {
namespace {

// GML has only ASCII, and writes other characters as &#252; or &quot;.
std::string without_entities(std::string_view text) {
  constexpr std::uint32_t kLastCharacter = 0x10FFFF;
  constexpr std::size_t kLongestEntity = 10;
  const std::map<std::string_view, std::uint32_t> named = {
      {"&amp", '&'}, {"&quot", '"'}, {"&lt", '<'}, {"&gt", '>'}};
  std::string result;
  while (!text.empty()) {
    const std::size_t end = text.substr(0, kLongestEntity).find(';');
    const std::string_view entity = text.substr(0, end == std::string_view::npos ? 0 : end);
    std::optional<std::uint32_t> code;
    if (entity.starts_with("&#")) code = number_in<std::uint32_t>(entity.substr(2));
    if (named.contains(entity)) code = named.at(entity);
    const bool is_entity = code && *code <= kLastCharacter;
    is_entity ? append_utf8(result, *code) : result.push_back(text.front());
    text.remove_prefix(is_entity ? end + 1 : 1);
  }
  return result;
}

class GmlParser {
 public:
  GmlParser(std::string_view text, NodeId max_nodes) : text_(text), nodes_(max_nodes, "node") {}

  LinkList parse() {
    bool seen_graph = false;
    for (std::string_view key = token(); !key.empty(); key = token()) {
      if (lower_ascii(key) != "graph") {
        skip_value(key);
        continue;
      }
      if (seen_graph) refuse_line(line_, "a second graph; allowed: one");
      seen_graph = true;
      read_list(key, [this](const std::string& inner) { read_part(inner); });
    }
    LinkList list = nodes_.numbered(links_, line_);
    list.directed = directed_;
    list.unread = unread_;
    if (list.names.empty()) number_by_labels(list);
    return list;
  }

 private:
  // networkx counts the ids anew, and keeps the user's number of a node as its label.
  void number_by_labels(LinkList& list) {
    std::set<std::string> labels;
    for (NodeId i = 0; i < list.nodes; ++i) labels.insert(labels_[std::to_string(i)]);
    for (NodeId i = 0; i < list.nodes; ++i)
      if (!labels.contains(std::to_string(i))) return;
    for (LinkList::Link& link : list.links)
      for (NodeId* end : {&link.ends.u, &link.ends.v})
        *end = static_cast<NodeId>(std::stoul(labels_[std::to_string(*end)]));
  }

  std::string_view take(std::size_t length) {
    const std::string_view taken = text_.substr(0, length);
    line_ += static_cast<std::size_t>(std::count(taken.begin(), taken.end(), '\n'));
    text_.remove_prefix(taken.size());
    return taken;
  }

  // A word, a bracket, or a text with its quotes. Empty at the end of the file.
  std::string_view token() {
    for (;; take(text_.find('\n'))) {
      take(text_.find_first_not_of(" \t\r\n"));
      if (!text_.starts_with('#')) break;
    }
    if (!text_.starts_with('"'))
      return take(std::max<std::size_t>(1, text_.find_first_of(" \t\r\n[]\"")));
    const std::size_t end = text_.find('"', 1);
    if (end == std::string_view::npos) refuse_line(line_, "a quote is not closed");
    return take(end + 1);
  }

  std::string_view inner_token() {
    const std::string_view next = token();
    if (next.empty()) refuse_line(line_, "the file ends before a value or ']'; it is cut off");
    return next;
  }

  std::string_view scalar(std::string_view key) {
    const std::string_view value = inner_token();
    if (value == "[" || value == "]")
      refuse_line(line_, excerpt(key) + " needs a number or a text");
    return value.starts_with('"') ? value.substr(1, value.size() - 2) : value;
  }

  void skip_value(std::string_view key) {
    const auto is_plain = [](char c) { return c > '"' && c <= 'z' && c != '[' && c != ']'; };
    if (!std::all_of(key.begin(), key.end(), is_plain))
      refuse_line(line_, excerpt(key) + " where a key must stand");
    std::ptrdiff_t depth = 0;
    do {
      const std::string_view next = inner_token();
      depth += (next == "[") - (next == "]");
    } while (depth > 0);
    if (depth < 0) refuse_line(line_, excerpt(key) + " has no value");
  }

  template <class ReadValue>
  void read_list(std::string_view name, ReadValue read_value) {
    if (inner_token() != "[") refuse_line(line_, excerpt(name) + " needs a list in brackets");
    for (auto key = inner_token(); key != "]"; key = inner_token()) read_value(lower_ascii(key));
  }

  void read_part(const std::string& key) {
    if (key == "node" || key == "edge") return read_element(key);
    if (key != "directed") return skip_value(key);
    directed_ = declared_direction(key, scalar(key), line_).value();
  }

  void read_element(const std::string& kind) {
    const std::size_t line = line_;
    std::map<std::string, std::string> values;
    std::string_view name;
    read_list(kind, [&](const std::string& key) {
      if (kind == "node" && key == "name" && text_.starts_with(" \"")) {
        name = scalar(key);  // igraph writes no label
        return;
      }
      if (kind == "node" ? key != "id" && key != "label"
                         : key != "source" && key != "target" && key != "weight") {
        if (kind == "edge" && key != "id" && key != "key" && !key.ends_with("graphics"))
          unread_.insert(key);
        return skip_value(key);
      }
      values.emplace(key, scalar(key));  // a later "ID" or "Source" is an attribute of the user
    });
    const auto required = [&](const std::string& key) {
      if (!values.contains(key)) refuse_line(line, kind + " without " + key);
      return values[key];
    };
    if (kind == "node") {
      labels_[required("id")] = values["label"];
      nodes_.add(values["id"], line);
      return nodes_.label_latest(
          without_entities(values["label"].empty() ? name : values["label"]));
    }
    links_.push_back({required("source"), required("target"), line, std::nullopt});
    if (values.contains("weight")) links_.back().weight = parse_weight(values["weight"], line);
  }

  std::string_view text_;
  std::size_t line_ = 1;
  bool directed_ = false;
  DeclaredNodes nodes_;
  std::map<std::string, std::string> labels_;  // by id
  std::vector<DeclaredNodes::Link> links_;
  std::set<std::string> unread_;
};

}  // namespace

LinkList parse_gml(std::string_view text, NodeId max_nodes) {
  return GmlParser(text, max_nodes).parse();
}

}  // namespace starling::topology
