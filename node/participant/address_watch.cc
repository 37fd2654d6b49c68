#include "node/participant/address_watch.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "node/discovery/keys.h"
#include "node/participant/node_options.h"

namespace starling::participant {

void update_addresses(Network& network, const Config& before, const Config& now, std::uint32_t id) {
  if (!std::ranges::equal(now.nodes, before.nodes, {}, &NodeAddress::id, &NodeAddress::id) ||
      encrypted(now) != encrypted(before))
    throw ConfigError(now.file +
                      ": a running cluster accepts new addresses and keys of its nodes, but no "
                      "other nodes, and no start or end of encryption");
  auto keys = key_book(now, id);
  Config changed = before;
  changed.nodes = now.nodes;
  network.update_addresses({endpoints_of(now), shared_values(changed), keys, keys});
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
