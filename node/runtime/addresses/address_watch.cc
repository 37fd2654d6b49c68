#include "node/runtime/addresses/address_watch.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "node/config/address_book.h"
#include "node/network/cluster/network/network.h"
#include "node/runtime/discovery/keys.h"
#include "node/runtime/process/node_options.h"
#include "topology/text.h"

namespace starling::runtime {

namespace {

// A new node must pass the check of its key to hear that the members are admitting it. It gets no
// session yet, and the other entries of the later book wait until the cluster follows that.
void accept_keys_of_new_nodes(Network& network, const std::vector<NodeAddress>& in_force,
                              Config later, std::uint32_t id) {
  auto keys = key_book(later, id);
  if (!keys) return;
  std::erase_if(keys->nodes, [&](const auto& entry) { return entry.node < in_force.size(); });
  for (const NodeAddress& node : in_force)
    keys->nodes.push_back({node.id, node.listen, node.public_key});
  later.nodes = in_force;
  network.update_addresses({endpoints_of(later), std::nullopt, keys});
}

}  // namespace

void update_addresses(Network& network, const Config& before, const Config& now, std::uint32_t id) {
  if (!std::ranges::equal(now.nodes, before.nodes, {}, &NodeAddress::id, &NodeAddress::id) ||
      book_of(now) != book_of(before) || encrypted(now) != encrypted(before))
    throw ConfigError((now.sources.sites.empty() ? now.file : now.sources.sites) +
                      ": a running cluster accepts new addresses, keys, further nodes and nodes "
                      "marked as removed, but no "
                      "fewer nodes, no return of a removed id, and no start or end of encryption");
  auto keys = key_book(now, id);
  Config changed = before;
  changed.nodes = now.nodes;
  network.update_addresses({endpoints_of(now), values_for_neighbors(changed), keys, keys});
}

void take_address_book(Network& network, const Config& before, const Config& now, std::uint32_t id,
                       std::vector<NodeAddress>& in_force, LargerCluster& larger, OwnAddress& own,
                       spdlog::logger& log) {
  if (const Book book = book_of(now); book.follows(book_of(before))) {
    larger.admit(before, now, id);
    accept_keys_of_new_nodes(network, in_force, now, id);
    return log.info("this node admits a cluster of {} nodes; the run {} when all members do",
                    book.listed().size(),
                    book.ids > before.shared.topology.nodes ? "grows" : "shrinks");
  }
  const std::string listen = listen_address(now, id);
  update_addresses(network, before, now, id);
  in_force = now.nodes;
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
    log.warn(named_warning(
        "address", "another process has started as this node; the others connect to that one"));
}

}  // namespace starling::runtime
