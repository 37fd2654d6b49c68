#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "modules.h"

namespace starling::topology {

bool is_utf8(std::string_view text);
void append_utf8(std::string& text, std::uint32_t code);  // up to 0x10FFFF
// The text as UTF-8. Other bytes count as Windows-1252, which European spreadsheets write.
std::string to_utf8(std::string_view text);
// Joins a letter and the accent behind it, which macOS stores apart, into one character. This is
// Unicode's NFC for the Latin, Greek and Cyrillic letters of European languages.
std::string composed(std::string_view text);

}  // namespace starling::topology
