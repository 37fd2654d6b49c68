#pragma once

#include <map>
#include <string>

#include "node/config/config.h"

namespace starling::config {

// What the command line, the environment and the file say, before any default of a key. A program
// reads this to choose defaults of its own. So the configuration need not be complete yet.
struct GivenValues {
  // By full key, in canonical form. An open job adds the values that it implies.
  std::map<std::string, std::string> values;
  bool has_book = false, is_open = false;
};

// Errors  ConfigError for a file that cannot be read, or a value that its key does not accept.
GivenValues given_values(ConfigSources sources);

}  // namespace starling::config
