#pragma once

#include <string>
#include <vector>

#include "node/config/config.h"

namespace starling::config {

// Prints a warning on stderr, unless this process has printed it before.
void warn_once(const std::string& warning);

// One line for each shared key that the user has set, and that has no effect on this run. It names
// the key with its value, the reason, and the setting that would use the key.
//
// "auto" asks for nothing, and gets no line. Nor does a value that describes the run, such as
// local_steps = 1 for an algorithm that refuses more. The nodes of a program have no such lines.
std::vector<std::string> unread_keys(const Config& config);

// Prints these lines once, and returns the configuration with them among its warnings.
Config warn_of_unread_keys(Config config);

}  // namespace starling::config
