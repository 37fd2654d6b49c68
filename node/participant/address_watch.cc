#include "node/participant/address_watch.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "node/config/address_book.h"
#include "node/discovery/keys.h"
#include "node/participant/node_options.h"

namespace starling::participant {

void update_addresses(Network& network, const Config& before, const Config& now, std::uint32_t id) {
  if (!std::ranges::equal(now.nodes, before.nodes, {}, &NodeAddress::id, &NodeAddress::id) ||
      encrypted(now) != encrypted(before))
    throw ConfigError(
        (now.sources.sites.empty() ? now.file : now.sources.sites) +
        ": a running cluster accepts new addresses, keys and further nodes, but no "
        "fewer nodes, no other nodes in their place, and no start or end of encryption");
  auto keys = key_book(now, id);
  Config changed = before;
  changed.nodes = now.nodes;
  network.update_addresses({endpoints_of(now), shared_values(changed), keys, keys});
}

void take_address_book(Network& network, const Config& before, const Config& now, std::uint32_t id,
                       LargerCluster& larger, OwnAddress& own, spdlog::logger& log) {
  if (const std::uint32_t nodes = now.shared.topology.nodes; nodes > before.shared.topology.nodes) {
    larger.admit(before, now, id);
    return log.info("this node admits a cluster of {} nodes; the run grows when all members do",
                    nodes);
  }
  const std::string listen = listen_address(now, id);
  update_addresses(network, before, now, id);
  larger.withdraw();
  own.move_to(listen);
  log.info("the address book was read again");
}

void meet(Network& network, MeetingFolder& folder, const Config& config, spdlog::logger& log) {
  Config now = config;
  const auto nodes = folder.changes();
  if (!nodes) return;
  now.nodes = *nodes;
  network.update_addresses(
      {endpoints_of(now), std::nullopt, folder.keys(*nodes), folder.signers()});
  if (folder.replaced(*nodes))
    log.warn("another process has started as this node; the others connect to that one");
}

}  // namespace starling::participant
