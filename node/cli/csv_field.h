#pragma once

#include <string>
#include <string_view>

#include "modules.h"

namespace starling::cli {

// The text as one field of a CSV record, with quotes where it needs them (RFC 4180).
std::string csv_field(std::string_view text);

// The same for a file that people open. A text that a spreadsheet would run as a formula gets an
// apostrophe in front.
std::string spreadsheet_field(std::string_view text);

}  // namespace starling::cli
