#include "topology/files/link_list.h"

#include <algorithm>
#include <cmath>
#include <tuple>
#include <utility>

#include "topology/node_names.h"
#include "topology/text.h"

namespace starling::topology {
namespace {

void note_lines(LinkList& list, const std::string& verb, const std::string& noun,
                const std::vector<std::size_t>& lines) {
  if (lines.empty()) return;
  list.notes.push_back(verb + " " + std::to_string(lines.size()) + " " + noun +
                       (lines.size() == 1 ? " in line " : "s, the first in line ") +
                       std::to_string(*std::min_element(lines.begin(), lines.end())));
}

std::string link_name(const LinkList& list, const Edge& ends) {
  const auto name = [&](NodeId i) {
    return list.names.empty() ? std::to_string(i) : quoted_name(list.names[i]);
  };
  return (list.directed ? "arc " : "edge ") + name(ends.u) + " " + name(ends.v);
}

// A node keeps what it does not give away, whatever its loop says.
void note_other_rest(LinkList& list, const std::vector<LinkList::Link>& loops) {
  if (loops.empty() || list.links.empty() || !list.links.front().weight) return;
  std::vector<double> rest(list.nodes, 1.0);
  for (const LinkList::Link& link : list.links) {
    rest[link.ends.u] -= *link.weight;
    if (!list.directed) rest[link.ends.v] -= *link.weight;
  }
  for (const auto& [ends, line, weight] : loops) {
    if (!weight || std::abs(*weight - rest[ends.u]) <= kWeightRounding) continue;
    list.notes.push_back("the loop in line " + std::to_string(line) + " has the weight " +
                         shortest(*weight) + ", but with these weights its node keeps the rest, " +
                         shortest(rest[ends.u]));
    return;
  }
}

}  // namespace

void refuse_line(std::size_t line, const std::string& what) {
  throw GraphError("line " + std::to_string(line) + ": " + what);
}

double parse_weight(std::string_view word, std::size_t line, const std::string& context) {
  // NumPy 2 prints a number as np.float64(0.5), and networkx writes that.
  if ((word.starts_with("np.") || word.starts_with("NP.")) && word.ends_with(')'))
    word = word.substr(0, word.size() - 1).substr(word.find('(') + 1);
  const double value = number_in<double>(word.substr(word.starts_with('+'))).value_or(NAN);
  if (!std::isfinite(value))
    refuse_line(line, context + excerpt(word) + " is not a weight; allowed: a finite number");
  return value;
}

std::string_view weight_attribute(std::string_view attributes, std::set<std::string>& unread) {
  std::string_view weight;
  for (auto end = attributes.find("':"); end != std::string_view::npos;
       end = attributes.find("':")) {
    std::string_view key = attributes.substr(0, end);
    key.remove_prefix(key.rfind('\'') + 1);
    attributes.remove_prefix(end + 2);
    if (key != "weight")
      unread.emplace(key);
    else if (weight.empty())
      weight = next_word(attributes, " \t\r,}");
  }
  return weight;
}

void forget_unit_weights(LinkList& list) {
  const auto is_flag = [](const auto& link) {
    return link.weight == 1.0 || link.weight == 0.0 || link.ends.u == link.ends.v;
  };
  if (!std::ranges::all_of(list.links, is_flag)) return;
  for (LinkList::Link& link : list.links)
    if (link.weight == 1.0) link.weight.reset();
}

void simplify(LinkList& list) {
  using Link = LinkList::Link;
  std::vector<Link>& links = list.links;
  std::vector<std::size_t> loops, parallel, zeros;
  std::vector<Link> own_weights;
  for (const Link& link : links)
    if (link.ends.u == link.ends.v) {
      loops.push_back(link.line);
      own_weights.push_back(link);
    }
  std::erase_if(links, [](const Link& link) { return link.ends.u == link.ends.v; });
  std::optional<bool> weighted;  // a zero may also stand in an adjacency matrix
  for (Link& link : links) {
    if (link.weight != 0.0 && !weighted) weighted = link.weight.has_value();
    if (link.weight != 0.0 && link.weight.has_value() != weighted)
      refuse_line(link.line, link.weight ? "a weight, where earlier edges have none"
                                         : "no weight, where earlier edges have one");
    if (!list.directed && link.ends.u > link.ends.v) std::swap(link.ends.u, link.ends.v);
  }
  std::sort(links.begin(), links.end(), [](const Link& a, const Link& b) {
    return std::tie(a.ends, a.line) < std::tie(b.ends, b.line);
  });
  std::size_t kept = 0, copies = 0;
  for (const Link& link : links) {
    if (kept == 0 || links[kept - 1].ends != link.ends) {
      links[kept++] = link;
      copies = 0;
    } else if (const Link& first = links[kept - 1]; first.weight != link.weight) {
      refuse_line(link.line, link_name(list, link.ends) + " repeats line " +
                                 std::to_string(first.line) + " with another weight; keep one");
    } else if (++copies > 1 || !list.both_ends) {
      parallel.push_back(link.line);
    }
  }
  links.resize(kept);
  for (const Link& link : links)
    if (link.weight == 0.0) zeros.push_back(link.line);
  std::erase_if(links, [](const Link& link) { return link.weight == 0.0; });
  note_lines(list, "removed", "zero-weight link", zeros);
  note_lines(list, "merged", "parallel link", parallel);
  note_lines(list, "removed", "loop", loops);
  note_other_rest(list, own_weights);
}

void DeclaredNodes::add(const std::string& id, std::size_t line) {
  if (ids_.size() >= max_nodes_)
    refuse_line(line, "more than " + std::to_string(max_nodes_) + " nodes");
  if (!place_.emplace(id, static_cast<NodeId>(ids_.size())).second)
    refuse_line(line, "node " + quoted_name(id) + " is given twice");
  ids_.push_back(id);
  labels_.emplace_back();
}

std::optional<std::vector<NodeId>> DeclaredNodes::own_numbers() const {
  std::vector<NodeId> numbers;
  std::vector<char> taken(ids_.size(), 0);
  for (const std::string& id : ids_) {
    const auto value = number_in<NodeId>(id);
    if (!value || *value >= taken.size() || taken[*value]) return {};
    taken[*value] = 1;
    numbers.push_back(*value);
  }
  return numbers;
}

LinkList DeclaredNodes::numbered(const std::vector<Link>& links, std::size_t last_line) const {
  if (ids_.empty()) refuse_line(last_line, "no " + element_ + " in this file");
  const auto numbers = own_numbers();
  LinkList list;
  list.nodes = static_cast<NodeId>(ids_.size());
  if (!numbers) list.names = ids_;
  const auto is_count = [](std::string_view id) {  // igraph writes n0, n1, ...
    return number_in<std::uint64_t>(id.substr(id.starts_with('n'))).has_value();
  };
  if (std::ranges::all_of(ids_, is_count) && !std::ranges::all_of(labels_, is_count) &&
      tell_nodes_apart(labels_)) {
    list.names.resize(ids_.size());
    for (std::size_t k = 0; k < ids_.size(); ++k)
      list.names[numbers ? (*numbers)[k] : k] = labels_[k];
  }
  for (const Link& link : links) {
    const auto number = [&](const std::string& id) {
      const auto place = place_.find(id);
      if (place == place_.end())
        refuse_line(link.line, "no " + element_ + " has the id " + quoted_name(id));
      return numbers ? (*numbers)[place->second] : place->second;
    };
    list.links.push_back({{number(link.from), number(link.to)}, link.line, link.weight});
  }
  return list;
}

}  // namespace starling::topology
