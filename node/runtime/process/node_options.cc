#include "node/runtime/process/node_options.h"

#include <sched.h>

#include <algorithm>

#include "node/config/proxy.h"
#include "node/data/experiment/adoption.h"
#include "node/studies/config/site_lines.h"

namespace starling::runtime {

namespace {

constexpr std::uint32_t kMostIoThreads = 8, kMostSealThreads = 4;

std::uint32_t usable_cpus() {
  cpu_set_t cpus;
  if (sched_getaffinity(0, sizeof cpus, &cpus) != 0) return kMostIoThreads;  // too many for the set
  return static_cast<std::uint32_t>(CPU_COUNT(&cpus));
}

// Each frame costs memory beside its bytes, so their number has a limit, too.
std::uint32_t chunks_in(std::uint64_t bytes, const Config& config) {
  return static_cast<std::uint32_t>(
      std::clamp<std::uint64_t>(bytes / config.shared.chunk, 1, 1 << 16));
}

Instant duration(double seconds) {
  return std::chrono::duration_cast<Instant>(std::chrono::duration<double>(seconds));
}

}  // namespace

std::vector<std::string> endpoints_of(const Config& config) {
  std::vector<std::string> endpoints(config.shared.topology.nodes);
  for (const NodeAddress& node : config.nodes) {
    if (endpoints.size() <= node.id) endpoints.resize(node.id + 1);
    endpoints[node.id] = node.listen;
  }
  return endpoints;
}

NetworkOptions network_options(const Config& config, std::uint32_t id, std::string instance) {
  NetworkOptions options;
  options.self = id;
  options.instance = std::move(instance);
  options.shared = values_for_neighbors(config);
  options.endpoints = endpoints_of(config);
  for (const NodeAddress& node : config.nodes)
    if (node.listen.empty()) options.dial_only.insert(node.id);
  options.limits.window = chunks_in(config.local.link_window, config);
  options.limits.first_window = chunks_in(1 << 20, config);
  options.limits.header_checksum = config.shared.checksum == "header";
  options.grace = duration(config.local.grace);
  options.silence_limit = duration(config.local.silence_limit);
  options.grace_max = duration(config.local.grace_max);
  options.seed = config.shared.seed;
  options.awaits_books =
      !config.sources.sites.empty() || config.shared.membership.checkpoint_every > 0;
  return options;
}

NetworkOptions network_options(const Config& config, const Entry& entry, std::string instance) {
  NetworkOptions options = network_options(config, entry.slot, std::move(instance));
  options.shared.clear();  // the join handshake has compared them
  options.job = entry.job;
  return options;
}

JoinHandshake::Options join_options_of(const Config& config, std::string instance) {
  return {.instance = std::move(instance),
          .shared = values_for_neighbors(config),
          .start_limit = duration(config.local.start_limit),
          .grace = duration(config.local.grace)};
}

ZmqOptions zmq_options(const Config& config, std::optional<KeyBook> keys) {
  ZmqOptions options;
  // libzmq runs CURVE for each connection on one of its I/O threads.
  if (keys)
    options.io_threads = static_cast<int>(
        std::clamp(config.shared.topology.nodes - 1, 1u, std::min(usable_cpus(), kMostIoThreads)));
  // The thread of the node and the I/O threads come first, and the program needs CPUs, too.
  options.seal_helpers = std::clamp(usable_cpus() / 2, 1u, kMostSealThreads) - 1;
  options.keys = std::move(keys);
  options.proxy = proxy_of(config.local);
  options.max_message_bytes =
      kHeaderBytes + std::max<std::size_t>(2 * config.shared.chunk, kMaxControlBytes) + (64 << 10);
  // Far more than the credit allows, so a full queue is an error. A chunk has up to two parts.
  const Link::Limits limits;
  options.high_water = static_cast<int>(std::clamp<std::uint64_t>(
      2 * limits.streams * (chunks_in(config.local.link_window, config) + 1) + 256, 4096, 1 << 24));
  return options;
}

ParticipantOptions participant_options(const Config& config, const Experiment& experiment,
                                       std::uint32_t id) {
  // The simulator tests this target itself.
  if (config.shared.synchrony.parcels() && config.shared.stop.relative_error > 0)
    throw ConfigError(
        "shared.stop.relative_error with shared.synchrony.mode = \"async\": the nodes have no "
        "common step; use shared.stop.gradient_norm, steps or seconds");
  if (config.shared.synchrony.parcels() && config.shared.membership.resume == "exact" &&
      config.shared.membership.checkpoint_every > 0)
    throw ConfigError(
        "shared.membership.resume = \"exact\" with shared.synchrony.mode = \"async\": the nodes "
        "have no common step; use \"warm\"");
  ParticipantOptions options;
  options.settings = config.shared;
  options.self = id;
  options.schedule = experiment.schedule;
  options.samples = static_cast<std::uint64_t>(experiment.samples[id]);
  options.start_limit_s = config.local.start_limit;
  options.hold_limit_s = config.local.hold_limit;
  options.others_wait = !config.sources.sites.empty();
  // Sites wait for days if they cannot go on, but not for rows that they can do without.
  if (source_of(config, "local.hold_limit") == "--sites")
    options.rows_limit_s = LocalSettings().hold_limit;
  options.name = site_name(with_id(config.local.site, id));
  options.grace_s = config.local.grace;
  options.notice_s = config.local.notice;
  options.stall_limit_s = config.local.stall_limit;
  options.switch_file = config.local.switch_file;
  if (moves_rows(config.shared))
    options.adoption = std::make_shared<Adoption>(config, experiment, id);
  if (config.shared.membership.on_death != "adopt") options.classes = experiment.classes;
  return options;
}

}  // namespace starling::runtime
