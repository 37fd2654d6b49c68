#include "node/simulation/contact_trace.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <map>

#include "node/cli/error.h"
#include "node/data/loaders/loaders.h"
#include "topology/text.h"

namespace starling::simulation {
namespace {

constexpr double kLongestTrace_s = 1e8, kLongestTick_s = 60;
constexpr std::size_t kMostLines = 10'000'000;

struct TraceLine {
  double time = 0;
  std::string a, b;
};

// The first three, without quotes.
std::array<std::string_view, 3> fields_of(std::string_view line) {
  const char* const between = line.find(';') != line.npos    ? ";\r"
                              : line.find('\t') != line.npos ? " \t\r"
                              : line.find(',') != line.npos  ? ",\r"
                                                             : " \r";
  std::array<std::string_view, 3> fields;
  for (std::string_view& field : fields) {
    field = next_word(line, between);
    field.remove_prefix(std::min(field.find_first_not_of(' '), field.size()));
    field = field.substr(0, field.find_last_not_of(' ') + 1);
    if (field.size() > 1 && field.starts_with('"') && field.ends_with('"'))
      field = field.substr(1, field.size() - 2);
  }
  return fields;
}

std::vector<TraceLine> lines_of(const std::string& path) {
  const auto source = Source::open(path);
  std::vector<TraceLine> lines;
  bool may_be_heading = true;
  std::size_t place = 0;  // of the time
  for (std::string_view line; source->line(line);) {
    const auto fields = fields_of(line);
    const std::string_view a = fields[place == 0], b = fields[place == 2 ? 1 : 2];
    double seconds = 0;
    const bool is_comment = fields[0].empty() || fields[0][0] == '#' || fields[0][0] == '%';
    const bool is_number = parse_number(fields[place], seconds);
    if (is_comment || (std::exchange(may_be_heading, false) && !is_number)) {
      for (std::size_t k = 1; k < fields.size() && !is_comment; ++k)
        if (fields[k] == "t" || fields[k].starts_with("time") || fields[k].starts_with("Time"))
          place = k;
      source->skip_line(line.size());
      continue;
    }
    if (!is_number || fields[2].empty() || a == b)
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
  tick = std::isfinite(tick) ? std::clamp(tick, 1.0, kLongestTick_s) : 1;
  std::map<std::string, NodeId> ids;
  for (NodeId id = 0; id < nodes; ++id) {
    ids[trace.names[id]] = id;
    trace.is_renamed |= trace.names[id] != std::to_string(id);
  }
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
