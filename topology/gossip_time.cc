#include "topology/gossip_time.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <string>
#include <system_error>

#include "topology/text.h"

namespace starling::topology {
namespace {

// The load of one machine in a gossip step, in seconds.
struct Busy {
  double work = 0;     // of all cores
  double wire = 0;     // of the network card
  double largest = 0;  // of the node with the most work
};

std::vector<Busy> busy_machines(const Graph& graph, const Links& links, const Machines& machines,
                                const GossipLoad& load) {
  const NodeId n = graph.nodes();
  std::vector<Busy> busy((n + machines.processes - 1) / machines.processes);
  WireLoads wires(links, machines, load);
  for (const Edge link : graph.edge_list()) wires.add(link);
  for (NodeId i = 0; i < n; ++i) {
    Busy& own = busy[i / machines.processes];
    const double work = node_work(machines, load, graph.degree(i));
    own.work += work;
    own.largest = std::max(own.largest, work);
    for (const NodeId j : graph.neighbors(i)) own.wire = std::max(own.wire, wires.seconds(i, j));
  }
  return busy;
}

// Takes a number >= 0 off the text.
std::optional<double> leading_number(std::string_view& text) {
  double value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc{} || !std::isfinite(value) || value < 0) return std::nullopt;
  text.remove_prefix(static_cast<std::size_t>(end - text.data()));
  return value;
}

bool drop_suffix(std::string_view& text, std::string_view suffix) {
  if (!text.ends_with(suffix)) return false;
  text.remove_suffix(suffix.size());
  return true;
}

std::optional<double> prefix_factor(std::string_view prefix) {
  if (prefix.empty()) return 1;
  constexpr std::string_view kLetters = "kMGT";
  const bool binary = prefix.size() == 2 && prefix[1] == 'i';
  if (prefix.size() > 1 && !binary) return std::nullopt;
  const char letter = binary && prefix[0] == 'K' ? 'k' : prefix[0];
  const std::size_t power = kLetters.find(letter);
  if (power == std::string_view::npos) return std::nullopt;
  return std::pow(binary ? 1024.0 : 1000.0, static_cast<double>(power + 1));
}

}  // namespace

double node_work(const Machines& machines, const GossipLoad& load, std::size_t degree) {
  const double per_link = load.messages * machines.message_s + load.bytes * machines.byte_s;
  return machines.gossip_s + static_cast<double>(degree) * per_link;
}

double WireLoads::alone(NodeId from, NodeId to) const {
  if (!links_.connects(from, to)) return HUGE_VAL;
  if (from / machines_.processes == to / machines_.processes) return 0;
  return load_.bytes / links_.bandwidth_of(from, to) +
         (machines_.full_duplex ? 0 : load_.bytes / links_.bandwidth_of(to, from));
}

void WireLoads::add(Edge link) {
  for (const auto [from, to] : {link, Edge{link.v, link.u}}) {
    if (!lines_.has_own_line(from)) cards_[from / machines_.processes] += alone(from, to);
    lines_.on_way(from, to, [&](double& busy_s, double rate) { busy_s += load_.bytes / rate; });
  }
}

double WireLoads::seconds(NodeId from, NodeId to, bool is_added) {
  const double own_s = alone(from, to);
  double longest_s = std::max(own_s, cards_[from / machines_.processes] + (is_added ? 0 : own_s));
  lines_.on_way(from, to, [&](double busy_s, double rate) {
    longest_s = std::max(longest_s, busy_s + (is_added ? 0 : load_.bytes / rate));
  });
  return longest_s;
}

double busy_time(const GossipLoad& load, double cores_s, double wire_s) {
  return load.pieces > 1 ? std::max(cores_s, wire_s) : cores_s + wire_s;
}

double link_period(const Links& links, const GossipLoad& load, Edge link, double both_busy_s) {
  const double latency = (links.latency_of(link.u, link.v) + links.latency_of(link.v, link.u)) / 2;
  const double window = 2 * latency * (load.bytes / load.vectors) / load.window;
  return std::max(latency + both_busy_s / (2 * load.pieces), window);
}

GossipTime gossip_time(const Graph& graph, const Links& links, const Machines& machines,
                       const GossipLoad& load) {
  const std::vector<Busy> busy = busy_machines(graph, links, machines, load);
  const auto whole = [&](const Busy& own) {
    return busy_time(load, std::max(own.work / machines.cores, own.largest), own.wire);
  };
  GossipTime time;
  for (const Busy& own : busy) {
    time.busy = std::max(time.busy, whole(own));
    time.work = std::max(time.work, own.work);
  }
  time.period = time.busy;
  for (NodeId i = 0; i < graph.nodes(); ++i)
    for (const NodeId j : graph.neighbors(i)) {
      const NodeId here = i / machines.processes, there = j / machines.processes;
      if (j < i || here == there) continue;
      time.period = std::max(
          time.period, link_period(links, load, {i, j}, whole(busy[here]) + whole(busy[there])));
    }
  return time;
}

std::vector<double> read_link_matrix(std::string_view text, NodeId nodes,
                                     std::optional<double> (*read)(std::string_view)) {
  std::vector<double> values;
  NodeId row = 0;
  for (std::size_t number = 1; !text.empty(); ++number) {
    constexpr std::string_view kBetween = " \t\r,";
    std::string_view line = next_line(text);
    line = line.substr(0, line.find('#'));
    std::string_view word = next_word(line, kBetween);
    if (word.empty()) continue;
    const std::string where = "line " + std::to_string(number) + ": ";
    NodeId column = 0;
    for (; !word.empty(); word = next_word(line, kBetween), ++column) {
      const auto value = column == row ? std::optional(0.0) : read(word);
      if (!value) throw GraphError(where + excerpt(word) + " is not a valid value");
      values.push_back(*value);
    }
    if (column != nodes)
      throw GraphError(where + std::to_string(column) + " values; allowed: one per node, " +
                       std::to_string(nodes));
    ++row;
  }
  if (row != nodes)
    throw GraphError(std::to_string(row) + " rows; allowed: one per node, " +
                     std::to_string(nodes));
  return values;
}

std::optional<double> parse_seconds(std::string_view text) {
  const auto value = leading_number(text);
  if (!value) return std::nullopt;
  if (text.empty() || text == "s") return value;
  if (text == "ms") return *value * 1e-3;
  if (text == "us") return *value * 1e-6;
  if (text == "ns") return *value * 1e-9;
  if (text == "min") return *value * 60;
  return std::nullopt;
}

std::optional<double> parse_bytes_per_second(std::string_view text) {
  const auto value = leading_number(text);
  if (!value || *value == 0) return std::nullopt;
  if (text.empty()) return value;
  drop_suffix(text, "/s");
  const bool bits = drop_suffix(text, "bit");
  if (!bits && !drop_suffix(text, "B")) return std::nullopt;
  const auto factor = prefix_factor(text);
  if (!factor) return std::nullopt;
  return *value * *factor / (bits ? 8 : 1);
}

}  // namespace starling::topology
