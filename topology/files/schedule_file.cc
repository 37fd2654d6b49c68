#include "topology/files/schedule_file.h"

#include "topology/files/edge_lines.h"
#include "topology/files/file_text.h"
#include "topology/schedules/schedules.h"

namespace starling::topology {
namespace {

constexpr double kBalanceTolerance = 1e-12;

class ScheduleParser : private EdgeLines {
 public:
  ScheduleParser(std::string_view text, NodeId max_nodes) : EdgeLines(text, max_nodes, false) {}

  std::unique_ptr<Schedule> parse() {
    read_lines([this](auto key, auto rest) { header(key, rest); },
               [this](auto row) {
                 if (!in_round_) fail("an edge before the first '# round'");
                 read_edge(row);
               });
    if (!in_round_) fail("no '# round' in this file", 1);
    finish_round();
    return listed_schedule(std::move(rounds_));
  }

 private:
  void header(std::string_view key, std::string_view rest) {
    if (read_header(key, rest)) return;
    const auto directed = declared_direction(key, rest, line_number_);
    const std::string_view value = next_word(rest);
    if (directed) {
      if (in_round_) fail("'# directed' must come before the first round");
      directed_ = *directed;
    } else if (key == "round" && !value.empty() && next_word(rest).empty()) {
      begin_round(whole(value, "round number"));
    }
  }

  void begin_round(std::uint64_t t) {
    if (!nodes_) fail("'# nodes' must come before the first round");
    const std::size_t next = rounds_.size() + (in_round_ ? 1 : 0);
    if (t != next)
      fail("'# round " + std::to_string(t) + "'; allowed: # round " + std::to_string(next) +
           ", rounds count up from 0");
    if (in_round_) finish_round();
    in_round_ = true;
    round_line_ = line_number_;
    context_ = "round " + std::to_string(t) + ": ";
  }

  void set_default_weights() {
    std::vector<std::size_t> in(*nodes_, 0), out(*nodes_, 0);
    for (const Line& line : lines_) {
      ++out[line.edge.u];
      ++in[line.edge.v];
    }
    std::size_t most = 0;
    for (NodeId i = 0; i < *nodes_; ++i) {
      if (directed_ && in[i] != out[i])
        fail("node " + std::to_string(i) + " has " + std::to_string(in[i]) + " sources and " +
                 std::to_string(out[i]) + " targets; allowed without weights: equal numbers",
             round_line_);
      most = std::max(most, in[i]);
    }
    const auto degree = [&](NodeId i) { return directed_ ? most : in[i] + out[i]; };
    for (Line& line : lines_)
      line.weight =
          1.0 / (1.0 + static_cast<double>(std::max(degree(line.edge.u), degree(line.edge.v))));
  }

  void finish_round() {
    sort_lines();
    if (!weighted_) set_default_weights();
    WeightedArcs arcs(*nodes_);
    std::vector<double> received(*nodes_, 0), sent(*nodes_, 0);
    for (const auto& [edge, number, weight] : lines_) {
      if (!directed_) {
        arcs.pair(edge.u, edge.v, weight);
        continue;
      }
      arcs.arc(edge.u, edge.v, weight);
      received[edge.v] += weight;
      sent[edge.u] += weight;
    }
    for (NodeId i = 0; i < *nodes_; ++i)
      if (!(std::abs(received[i] - sent[i]) <= kBalanceTolerance))
        refuse_sums(i, received[i], sent[i]);
    rounds_.push_back(arcs.matrix());
    lines_.clear();
    weighted_ = false;
  }

  [[noreturn]] void refuse_sums(NodeId i, double received, double sent) const {
    fail("the incoming weights of node " + std::to_string(i) + " sum to " + shortest(received) +
             ", its outgoing weights to " + shortest(sent) +
             "; allowed: equal sums, which keep the mean",
         round_line_);
  }

  bool in_round_ = false;
  std::size_t round_line_ = 0;  // the line of '# round'
  std::vector<DirectedMatrix> rounds_;
};

}  // namespace

std::unique_ptr<Schedule> read_schedule(std::string_view text, NodeId max_nodes) {
  return ScheduleParser(text, max_nodes).parse();
}

std::string write_schedule(const Schedule& schedule, std::uint64_t rounds,
                           std::string_view comment) {
  std::string text = file_header(schedule.nodes(), !schedule.symmetric(), comment);
  for (std::uint64_t t = 0; t < rounds; ++t) {
    text += "# round " + std::to_string(t) + "\n";
    const DirectedMatrix w = schedule.round(t);
    for (NodeId i = 0; i < w.graph.nodes(); ++i) {
      const auto sources = w.graph.sources(i);
      for (std::size_t k = 0; k < sources.size(); ++k) {
        if (schedule.symmetric() && i > sources[k]) continue;  // the lower node writes the edge
        const NodeId from = schedule.symmetric() ? i : sources[k];
        const NodeId to = schedule.symmetric() ? sources[k] : i;
        append_edge(text, from, to, &w.row(i)[k]);
      }
    }
  }
  return text;
}

bool is_schedule_text(std::string_view text) {
  while (!text.empty()) {
    std::string_view line = next_line(text);
    const std::string_view first = next_word(line);
    const std::string_view key = first == "#" ? next_word(line) : first;
    const std::string_view value = next_word(line);
    if ((key == "round" || key == "#round") && first.starts_with('#') && !value.empty() &&
        next_word(line).empty())
      return true;
  }
  return false;
}

}  // namespace starling::topology
