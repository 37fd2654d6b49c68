#include "node/participant/measurement/measure_links.h"

#include <unistd.h>

#include <cstdio>
#include <filesystem>
#include <fstream>
#include <random>

#include "node/config/address_book.h"
#include "node/discovery/host_addresses.h"
#include "node/discovery/keys.h"
#include "node/discovery/meeting_folder.h"
#include "node/files/file.h"
#include "node/participant/measurement/link_meter.h"
#include "node/participant/measurement/link_survey.h"
#include "node/participant/process/node_options.h"
#include "topology/link_table.h"

namespace starling::participant {

void measure_links(const Config& config, std::uint32_t id, const std::string& meet,
                   const std::string& path) {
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
  std::optional<MeetingFolder> meeting;
  if (!meet.empty()) meeting.emplace(meet, id, n, config.shared.security != "none");
  const std::string& bind = config.local.bind;
  tune_malloc();
  ZmqTransport transport(!meeting       ? listen_address(config, id)
                         : bind.empty() ? any_address()
                                        : bind,
                         zmq_options(config, meeting ? meeting->keys({}) : key_book(config, id)));
  transport.expect_frames_of(LinkMeter::kLargestBlock);
  if (meeting) meeting->publish(transport.bound_endpoint());

  Config now = config;
  const auto endpoints = [&] {
    if (auto nodes = meeting ? meeting->changes() : std::nullopt) {
      now.nodes = std::move(*nodes);
      if (const auto keys = meeting->keys(now.nodes)) transport.use_keys(*keys);
    }
    return endpoints_of(now);
  };
  const auto say = [](const std::string& line) { std::fprintf(stderr, "%s\n", line.c_str()); };
  const Links links =
      survey_links({id, n, book_of(config).removed, 1ULL + std::random_device()(),
                    shared_values(config), config.local.start_limit, endpoints, say},
                   transport);
  write_file_atomically(path, write_link_table(links));
  const std::size_t pairs = std::size_t{n} * (n - 1) / 2;
  std::printf("written: %s; %zu of %zu pairs can connect\n", printable(path).c_str(),
              usable_links(links).edges(), pairs);
}

}  // namespace starling::participant
