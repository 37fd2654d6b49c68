#pragma once

#include <charconv>
#include <cmath>
#include <string_view>

#include "modules.h"

namespace starling::data {

// Removes a finite number from the front of `text`. A '+' in front is accepted. It is inline for
// the loops that read all values of a file.
inline bool take_number(std::string_view& text, double& number) {
  if (text.starts_with('+')) text.remove_prefix(1);
  const char* const end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, number);
  text = {stop, end};
  return error == std::errc() && std::isfinite(number);
}

}  // namespace starling::data
