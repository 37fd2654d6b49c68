#pragma once

// What a token looks like (discovery/token.h), so that no message or file shows one by mistake.

#include <algorithm>
#include <string>
#include <string_view>

#include "modules.h"

namespace starling::config {

inline constexpr std::string_view kTokenPrefix = "stl1_", kTokenDigits = "0123456789abcdef";

// Whether a text has a token in it, also a damaged one, or one in capitals.
inline bool contains_token(std::string given) {
  for (char& c : given) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  std::string_view text = given;
  constexpr std::size_t kTellingDigits = 16;  // no name of a file or a host has so many by chance
  for (std::size_t at = 0; (at = text.find(kTokenPrefix)) != text.npos;) {
    text.remove_prefix(at + kTokenPrefix.size());
    if (std::min(text.find_first_not_of(kTokenDigits), text.size()) >= kTellingDigits) return true;
  }
  return false;
}

}  // namespace starling::config
