#pragma once

#include <string>
#include <vector>

#include "node/config/config.h"
#include "node/config/toml_file.h"

namespace starling::config {

// An address book that people put together from messages. Each site contributes one line:
//
//   starling-site-1 ID ADDRESS KEY       ADDRESS is "-" if the site only dials
//
// KEY is the public key in hexadecimal, because mail and chat programs alter characters of Z85.

inline constexpr const char* kSiteSecret = "site.secret";  // where a site keeps its key by default

std::string site_line(std::uint32_t id, const std::string& listen, const std::string& public_key);

// Skips blank lines, comments with #, and repeated lines.
// Errors  ConfigError with file and line; also if an id is missing.
std::vector<RawNode> read_site_lines(const std::string& path);

// The beginning of this text, without control characters and bytes that are no UTF-8.
inline constexpr std::size_t kMostNameBytes = 64;
std::string site_name(std::string text);

}  // namespace starling::config
