#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "node/config/config.h"
#include "node/config/toml_file.h"

namespace starling::config {

// An address in [[node]] listen: tcp://HOST:PORT, ipc://PATH or hub://HOST:PORT/ID. HOST is a name,
// an IPv4 address, or an IPv6 address in brackets.
struct Endpoint {
  bool ipc = false, hub = false;
  std::string_view host;  // without brackets; the path of ipc
  std::uint32_t port = 0;
};

// Returns nothing for other text, and for addresses to which no neighbor can connect (a wildcard,
// or port 0).
std::optional<Endpoint> parse_endpoint(std::string_view text);

// Whether only processes on this host can reach the address: 127.0.0.0/8, ::1, localhost or ipc.
bool on_this_host(const Endpoint& endpoint);

// Reads the [[node]] tables, in ascending order of ids. `listen` may be a list.
//
// Errors  ConfigError with the place: a missing id; an id or address that is malformed or given
//         twice; a malformed public key, or more than two for a node.
std::vector<NodeAddress> read_address_book(const std::vector<RawNode>& nodes);

// Where node `id` listens: local.bind, or its address in the address book. Empty: it only dials.
//
// Errors  ConfigError: no entry, several addresses, or others could connect without encryption.
std::string listen_address(const Config& config, std::uint32_t id);

// Checks the address book against the rest of the configuration.
//
// Errors  ConfigError: an id >= `count`; public keys for some nodes only; no public keys although
//         other hosts can reach an address, unless security = "none".
void check_address_book(const std::vector<NodeAddress>& nodes, std::uint32_t count,
                        std::string_view security);

// [nodes]: one pattern that replaces a table per node, for hosts whose names contain the id.
struct AddressPattern {
  std::string listen;       // "tcp://starling-{id}.example:7000"; empty: no pattern
  std::string public_keys;  // the file that `starling keygen` writes; empty: no keys
  std::string origin;       // "FILE:12"
};
// Removes [nodes] from the entries of a file.
//
// Errors  ConfigError for another key.
AddressPattern take_address_pattern(std::vector<RawEntry>& entries);
// The address book of `count` nodes.
//
// Errors  ConfigError as read_address_book().
std::vector<NodeAddress> expand(const AddressPattern& pattern, std::uint32_t count);

}  // namespace starling::config
