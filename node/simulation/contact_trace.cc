#include "node/simulation/contact_trace.h"

#include <algorithm>
#include <cmath>
#include <map>

#include "node/cli/error.h"
#include "node/data/loaders/loaders.h"
#include "topology/text.h"

namespace starling::simulation {
namespace {

constexpr double kLongestTrace_s = 1e8;
constexpr std::size_t kMostLines = 10'000'000;

struct TraceLine {
  double time = 0;
  std::string a, b;
};

std::vector<TraceLine> lines_of(const std::string& path) {
  const auto source = Source::open(path);
  std::vector<TraceLine> lines;
  bool may_be_heading = true;
  for (std::string_view line; source->line(line);) {
    const std::size_t bytes = line.size();
    const auto field = [&] { return next_word(line, " \t\r,;\""); };
    const std::string_view time = field(), a = field(), b = field();
    double seconds = 0;
    const bool is_comment = time.empty() || time[0] == '#' || time[0] == '%';
    const bool is_number = !is_comment && parse_number(time, seconds);
    if (is_comment || (std::exchange(may_be_heading, false) && !is_number)) {
      source->skip_line(bytes);
      continue;
    }
    if (!is_number || b.empty() || a == b)
      source->fail_line("expected a time in seconds and two different ids, as 140 3 5");
    if (lines.size() == kMostLines) source->fail_line("a trace may have ten million lines");
    lines.push_back({seconds, std::string(a), std::string(b)});
  }
  if (lines.empty()) source->fail("has no contact");
  std::ranges::stable_sort(lines, {}, &TraceLine::time);
  if (lines.back().time - lines[0].time > kLongestTrace_s)
    source->fail("spans more than three years; its first column must be a time in seconds");
  return lines;
}

std::vector<std::string> names_of(const std::vector<TraceLine>& lines, NodeId nodes) {
  std::map<std::string, std::size_t> counts;
  for (const TraceLine& line : lines) ++counts[line.a], ++counts[line.b];
  std::vector<std::string> names;
  for (NodeId id = 0; id < nodes; ++id) names.push_back(std::to_string(id));
  std::size_t known = 0;
  for (const std::string& name : names) known += counts.count(name);
  if (known == counts.size()) return names;
  names.clear();
  for (const auto& [name, count] : counts) names.push_back(name);
  std::ranges::stable_sort(names, std::greater(), [&](const auto& name) { return counts[name]; });
  names.resize(std::min<std::size_t>(names.size(), nodes));
  return names;
}

}  // namespace

ContactTrace read_contact_trace(const std::string& path, NodeId nodes) {
  const std::vector<TraceLine> lines = lines_of(path);
  ContactTrace trace{{}, names_of(lines, nodes)};
  if (trace.names.size() < nodes)
    throw ConfigError(printable(path) + ": has " + std::to_string(trace.names.size()) +
                      " ids, but shared.topology.nodes is " + std::to_string(nodes));
  double tick = HUGE_VAL;
  for (std::size_t k = 1; k < lines.size(); ++k)
    if (const double gap = lines[k].time - lines[k - 1].time; gap > 0) tick = std::min(tick, gap);
  tick = std::isfinite(tick) ? std::max(tick, 1.0) : 1;
  std::map<std::string, NodeId> ids;
  for (NodeId id = 0; id < nodes; ++id) ids[trace.names[id]] = id;
  std::map<std::pair<NodeId, NodeId>, std::size_t> latest;
  for (const TraceLine& line : lines) {
    if (!ids.contains(line.a) || !ids.contains(line.b)) continue;
    const std::pair<NodeId, NodeId> pair = std::minmax(ids[line.a], ids[line.b]);
    const double begin_s = line.time - lines[0].time;
    if (!latest.contains(pair) || trace.meetings[latest[pair]].end_s < begin_s) {
      latest[pair] = trace.meetings.size();
      trace.meetings.push_back({begin_s, 0, pair.first, pair.second});
    }
    trace.meetings[latest[pair]].end_s = begin_s + tick;
  }
  return trace;
}

}  // namespace starling::simulation
