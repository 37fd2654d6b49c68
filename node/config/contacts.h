#pragma once

#include "node/config/config.h"

namespace starling::config {

// Completes a configuration with shared.synchrony.mode = "contacts", and leaves any other alone.
//
// Errors  ConfigError for each key that this mode cannot serve, with what to use instead.
void complete_contacts(Config& config);

}  // namespace starling::config
