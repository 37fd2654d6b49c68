#pragma once

#include <cstdint>
#include <string>

#include "modules.h"

namespace starling::config {

// Checks local.device: "cpu", "cuda" (the first GPU) or "cuda:N".
//
// Errors  ConfigError with the accepted names.
void require_device_name(const std::string& device);

// Sets index to N for "cuda:N" and to 0 for "cuda". Returns false for other names.
bool parse_device(const std::string& device, std::uint32_t& index);

// How a message about local.device begins.
std::string quoted_key(const std::string& device);

}  // namespace starling::config
