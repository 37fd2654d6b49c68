#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "node/config/config.h"

namespace starling::config {

// Whether the hosts find each other by address and token, instead of by ids.
inline bool is_open(const Config& config) {
  return !config.local.listen.empty() || !config.local.join.empty();
}

// The defaults of an open job, by full key. Each host builds its experiment as if it were alone.
std::map<std::string, std::string> defaults_of_open_job();

// Before the settings are completed, and after that.
// Errors  ConfigError for an address, or for a key that needs fixed ids.
void check_keys_of_open_job(const Config& config, bool has_address_pattern);
void check_way_of_open_job(const Config& config);

// An address of this host, HOST:PORT or :PORT, as an endpoint.
std::string own_endpoint(std::string_view address);
// local.listen as an endpoint, or empty; and those of local.join.
std::string listen_endpoint(const Config& config);
std::vector<std::string> join_endpoints(const Config& config);

}  // namespace starling::config
