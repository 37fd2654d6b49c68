#include "node/runtime/measurement/measure_links.h"

#include <unistd.h>

#include <cstdio>
#include <filesystem>
#include <fstream>
#include <random>
#include <set>

#include "node/files/result_file.h"
#include "node/runtime/measurement/link_meter.h"
#include "node/runtime/measurement/link_survey.h"
#include "node/runtime/process/sockets.h"
#include "topology/link_table.h"
#include "topology/text.h"

namespace starling::runtime {

namespace {

std::vector<NodeId> absent_nodes(const Config& config, NodeId self, std::string_view without) {
  const Book book = book_of(config);
  std::set<NodeId> absent(book.removed.begin(), book.removed.end());
  for (std::string_view word; !(word = next_word(without, ", ")).empty();) {
    const auto id = number_in<NodeId>(word);
    if (!id || *id >= book.ids || *id == self)
      throw ConfigError("--without: " + excerpt(word) + " is not the id of another node");
    absent.insert(*id);
  }
  if (absent.size() + 2 > book.ids) throw ConfigError("--measure needs two nodes that are left");
  return {absent.begin(), absent.end()};
}

// Linux keeps about half of a buffer for itself.
void name_small_buffers(const Links& links, NodeId self) {
  constexpr double kNearlyFull = 0.4, kLeastDelay_s = 1e-3;
  constexpr std::uint64_t kAmple = 64 << 20;
  for (const bool sends : {true, false}) {
    const std::string name = sends ? "tcp_wmem" : "tcp_rmem";
    std::uint64_t least = 0, first = 0, most = 0;
    if (!(std::ifstream("/proc/sys/net/ipv4/" + name) >> least >> first >> most)) continue;
    std::vector<NodeId> limited;
    for (NodeId other = 0; other < links.nodes; ++other) {
      const double rate = sends ? links.bandwidth_of(self, other) : links.bandwidth_of(other, self);
      const double delay_s = links.latency_of(self, other);
      if (delay_s > kLeastDelay_s && 2 * delay_s * rate > kNearlyFull * static_cast<double>(most))
        limited.push_back(other);
    }
    if (limited.empty()) continue;
    std::fprintf(
        stderr, "%s\n",
        ("TCP's buffer on this host limits the links " + std::string(sends ? "to" : "from") +
         " these nodes: " + listed(limited) + ". Raise it on all hosts, and measure again: " +
         "sysctl -w net.ipv4.tcp_wmem='4096 16384 " + std::to_string(std::max(kAmple, 4 * most)) +
         "' net.ipv4.tcp_rmem='4096 131072 " + std::to_string(std::max(kAmple, 4 * most)) + "'")
            .c_str());
  }
}

}  // namespace

void measure_links(const Config& config, std::uint32_t id, const std::string& meet,
                   const std::string& path, const std::string& without) {
  const NodeId n = config.shared.topology.nodes;
  if (n < 2 || n > kMostTableNodes)
    throw ConfigError("--measure: shared.topology.nodes = " + std::to_string(n) +
                      "; allowed: 2 .. " + std::to_string(kMostTableNodes));
  if (std::error_code ignored;
      path.empty() || std::filesystem::is_directory(path, ignored) ||
      access(std::filesystem::absolute(path).parent_path().c_str(), W_OK) != 0)
    throw ConfigError("--measure: cannot write the file '" + printable(path) + "'");
  if (std::string first;
      std::getline(std::ifstream(path), first) && first.find("starling links") == std::string::npos)
    throw ConfigError("--measure: '" + printable(path) + "' exists, and is no table of links");
  const std::vector<NodeId> absent = absent_nodes(config, id, without);
  auto shared = values_for_neighbors(config);
  if (!without.empty()) shared["--without"] = listed(absent);
  tune_malloc();
  Sockets sockets(config, id, {meet});
  ZmqTransport& transport = sockets.transport();
  transport.expect_frames_of(LinkMeter::kLargestBlock);

  const auto endpoints = [&] { return sockets.endpoints(); };
  const auto say = [](const std::string& line) { std::fprintf(stderr, "%s\n", line.c_str()); };
  const Links links = survey_links({id, n, absent, 1ULL + std::random_device()(), shared,
                                    config.local.start_limit, endpoints, say},
                                   transport);
  write_result(path, write_link_table(links));
  name_small_buffers(links, id);
  for (const Line& line : links.lines)
    if (line.members.count() > 1)
      std::fprintf(stderr, "the nodes %s share a line: %s\n",
                   listed(members_of(line.members)).c_str(), describe_line(line).c_str());
  const std::size_t left = n - absent.size(), pairs = left * (left - 1) / 2;
  std::printf("written: %s; %zu of %zu pairs can connect\n", printable(path).c_str(),
              usable_links(links).edges(), pairs);
}

}  // namespace starling::runtime
