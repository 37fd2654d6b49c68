#include <expat.h>

#include <climits>
#include <cstring>
#include <exception>
#include <memory>
#include <new>
#include <utility>

#include "topology/files/file_text.h"
#include "topology/files/link_list.h"
#include "topology/text.h"

namespace starling::topology {
namespace {

constexpr int kDepthMax = 100;

// expat reads the XML and calls open(), close() and add_text(). Hostile files stay harmless: expat
// needs memory in proportion to the file, a document type (which could define entities) is refused,
// and the nesting depth is limited.
class GraphmlParser {
 public:
  GraphmlParser(std::string_view text, NodeId max_nodes)
      : text_(text), nodes_(max_nodes, "<node>"), xml_(XML_ParserCreate(nullptr), XML_ParserFree) {
    if (!xml_) throw std::bad_alloc();
    XML_SetUserData(xml_.get(), this);
    XML_SetElementHandler(
        xml_.get(),
        [](void* self, const char* name, const char** attributes) {
          guarded(self, [&](GraphmlParser& parser) { parser.open(name, attributes); });
        },
        [](void* self, const char* name) {
          guarded(self, [&](GraphmlParser& parser) { parser.close(name); });
        });
    XML_SetCharacterDataHandler(xml_.get(), [](void* self, const char* piece, int length) {
      guarded(self, [&](GraphmlParser& parser) {
        if (parser.in_weight_ || parser.in_label_)
          parser.data_.append(piece, static_cast<std::size_t>(length));
      });
    });
    XML_SetStartDoctypeDeclHandler(
        xml_.get(), [](void* self, const char*, const char*, const char*, int) {
          guarded(self, [](GraphmlParser& parser) { parser.fail("a document type; remove it"); });
        });
  }

  LinkList parse() {
    if (text_.size() > INT_MAX) throw GraphError("line 1: a GraphML file above 2 GB");
    const auto status = XML_Parse(xml_.get(), text_.data(), static_cast<int>(text_.size()), true);
    if (failure_) std::rethrow_exception(failure_);
    if (status != XML_STATUS_OK) fail(XML_ErrorString(XML_GetErrorCode(xml_.get())));
    if (!seen_graph_) fail("no <graph> in this file");
    LinkList list = nodes_.numbered(edges_, line());
    list.directed = has_arcs_;
    list.unread = unread_;
    return list;
  }

 private:
  // Exceptions must not pass through the C code of expat: the first one stops the parser, and
  // parse() throws it again.
  template <class Action>
  static void guarded(void* self, Action action) {
    auto& parser = *static_cast<GraphmlParser*>(self);
    if (parser.failure_) return;
    try {
      action(parser);
    } catch (...) {
      parser.failure_ = std::current_exception();
      XML_StopParser(parser.xml_.get(), XML_FALSE);
    }
  }

  // New versions of Expat deprecate this call, and old ones lack its successor.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
  std::size_t line() const { return XML_GetCurrentLineNumber(xml_.get()); }
#pragma GCC diagnostic pop
  [[noreturn]] void fail(const std::string& what) const { refuse_line(line(), what); }

  // The attributes of an element, which expat lists as name, value, ..., null.
  static const char* attribute(const char** attributes, const char* name) {
    for (; *attributes != nullptr; attributes += 2)
      if (std::strcmp(*attributes, name) == 0) return attributes[1];
    return nullptr;
  }
  std::string required(const char* element, const char** attributes, const char* name) const {
    if (const char* value = attribute(attributes, name)) return value;
    fail(std::string("<") + element + "> without " + name);
  }

  void open(const char* element, const char** attributes) {
    const std::string_view name = element;
    const auto is = [&](const char* attribute_name, std::string_view value) {
      const char* given = attribute(attributes, attribute_name);
      return given != nullptr && given == value;
    };
    if (++depth_ > kDepthMax) fail("more than " + std::to_string(kDepthMax) + " nested elements");
    if (depth_ == 1 && name != "graphml")
      fail("<" + std::string(name.substr(0, 40)) + ">; allowed: <graphml>");
    if (name == "key") {
      const bool of_edges =
          attribute(attributes, "for") == nullptr || is("for", "edge") || is("for", "all");
      if (of_edges && is("attr.name", "weight"))
        weight_keys_.insert(required(element, attributes, "id"));
      else if (is("for", "edge") && attribute(attributes, "attr.name") != nullptr)
        unread_.insert(attribute(attributes, "attr.name"));
      if (is("for", "node") &&
          (is("attr.name", "name") || (is("attr.name", "label") && !label_key_)))
        label_key_ = required(element, attributes, "id");
    } else if (name == "graph") {
      if (seen_graph_) fail("a second <graph>; allowed: one");
      seen_graph_ = true;
      directed_ = is("edgedefault", "directed");
    } else if (name == "node") {
      nodes_.add(required(element, attributes, "id"), line());
      in_node_ = true;
    } else if (name == "edge") {
      const bool is_arc =
          attribute(attributes, "directed") != nullptr ? is("directed", "true") : directed_;
      if (!edges_.empty() && is_arc != has_arcs_)
        fail("directed and undirected edges; allowed: one kind");
      has_arcs_ = is_arc;
      edges_.push_back({required(element, attributes, "source"),
                        required(element, attributes, "target"), line(), std::nullopt});
      in_edge_ = true;
    } else if (name == "data") {
      in_weight_ = in_edge_ && attribute(attributes, "key") != nullptr &&
                   weight_keys_.contains(attribute(attributes, "key"));
      in_label_ = in_node_ && label_key_ && is("key", *label_key_);
      data_.clear();
    } else if (name == "hyperedge" || name == "port") {
      fail("<" + std::string(name) + ">; allowed: nodes and edges between two nodes");
    }
  }

  void close(std::string_view name) {
    --depth_;
    if (name == "edge") in_edge_ = false;
    if (name == "node") in_node_ = false;
    if (name == "data" && in_weight_) add_weight();
    if (name == "data" && std::exchange(in_label_, false))
      nodes_.label_latest(without_blanks(data_));
  }

  void add_weight() {
    in_weight_ = false;
    const double value = parse_weight(without_blanks(data_), line());
    if (edges_.back().weight) fail("a second weight of the same edge");
    edges_.back().weight = value;
  }

  std::string_view text_;
  DeclaredNodes nodes_;
  std::unique_ptr<XML_ParserStruct, decltype(&XML_ParserFree)> xml_;
  std::exception_ptr failure_;
  int depth_ = 0;
  bool seen_graph_ = false, directed_ = false, in_edge_ = false, in_weight_ = false;
  bool in_node_ = false, in_label_ = false;
  std::set<std::string> weight_keys_;  // networkx has one for whole numbers, and one for others
  std::optional<std::string> label_key_;
  std::string data_;
  bool has_arcs_ = false;
  std::vector<DeclaredNodes::Link> edges_;
  std::set<std::string> unread_;
};

}  // namespace

LinkList parse_graphml(std::string_view text, NodeId max_nodes) {
  return GraphmlParser(text, max_nodes).parse();
}

}  // namespace starling::topology
