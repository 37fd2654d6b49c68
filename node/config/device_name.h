#pragma once

#include <cstdint>
#include <string>

#include "node/config/config.h"

namespace starling::config {

inline constexpr std::string_view kDevicesInTurn = "cuda:auto";

// The place of a node among those of its host, from 0: by the address book, else by the variables
// of a launcher, else its id.
std::uint32_t turn_on_host(const Config& config, std::uint32_t node);

// How many nodes that host has: by the address book, else by the variables of a launcher, else 1.
std::uint32_t nodes_on_host(const Config& config, std::uint32_t node);

// Checks local.device: "cpu", "cuda" (the first GPU), "cuda:N" or kDevicesInTurn.
//
// Errors  ConfigError with the accepted names.
void require_device_name(const std::string& device);

// Sets index to N for "cuda:N", and to 0 for "cuda" and kDevicesInTurn. False for other names.
bool parse_device(const std::string& device, std::uint32_t& index);

// How a message about local.device begins.
std::string quoted_key(const std::string& device);

}  // namespace starling::config
