#include "node/config/device_name.h"

#include <charconv>

#include "node/cli/error.h"
#include "node/config/options.h"

namespace starling::config {

std::string quoted_key(const std::string& device) {
  return "local.device = \"" + printable(device) + "\": ";
}

bool parse_device(const std::string& device, std::uint32_t& index) {
  constexpr std::string_view kCuda = "cuda";
  index = 0;
  if (device == kCuda) return true;
  if (!device.starts_with("cuda:")) return false;
  const char *begin = device.data() + kCuda.size() + 1, *end = device.data() + device.size();
  const auto [after, error] = std::from_chars(begin, end, index);
  return error == std::errc() && after == end && end - begin <= 6;
}

void require_device_name(const std::string& device) {
  std::uint32_t index = 0;
  if (device != "cpu" && !parse_device(device, index))
    throw ConfigError(quoted_key(device) + "expected cpu, cuda or cuda:N");
}

}  // namespace starling::config
