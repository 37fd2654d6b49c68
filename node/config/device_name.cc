#include "node/config/device_name.h"

#include <algorithm>
#include <charconv>
#include <cstdlib>

#include "node/cli/error.h"
#include "node/config/address_book.h"
#include "node/config/options.h"
#include "topology/text.h"

namespace starling::config {

namespace {

// Empty: the book does not tell. Behind a hub, the address is that of the hub.
std::string_view host_of(const NodeAddress& node) {
  std::string_view addresses = node.listen;
  const std::optional<Endpoint> endpoint = parse_endpoint(next_word(addresses));
  if (!endpoint || endpoint->hub) return {};
  return on_this_host(*endpoint) ? "localhost" : endpoint->host;
}

}  // namespace

std::uint32_t turn_on_host(const Config& config, std::uint32_t node) {
  const auto own = std::ranges::find(config.nodes, node, &NodeAddress::id);
  if (own != config.nodes.end() && !host_of(*own).empty())
    return static_cast<std::uint32_t>(
        std::count_if(config.nodes.begin(), own,
                      [&](const NodeAddress& other) { return host_of(other) == host_of(*own); }));
  // The first three launchers may run inside a task of Slurm.
  for (const char* name :
       {"LOCAL_RANK", "OMPI_COMM_WORLD_LOCAL_RANK", "MPI_LOCALRANKID", "SLURM_LOCALID"})
    if (const char* const text = std::getenv(name))
      if (const auto turn = number_in<std::uint32_t>(text)) return *turn;
  return node;
}

std::uint32_t nodes_on_host(const Config& config, std::uint32_t node) {
  const auto own = std::ranges::find(config.nodes, node, &NodeAddress::id);
  if (own != config.nodes.end() && !host_of(*own).empty())
    return static_cast<std::uint32_t>(std::ranges::count(config.nodes, host_of(*own), host_of));
  for (const char* name : {"LOCAL_WORLD_SIZE", "OMPI_COMM_WORLD_LOCAL_SIZE", "MPI_LOCALNRANKS",
                           "SLURM_STEP_TASKS_PER_NODE"})
    if (const char* const variable = std::getenv(name)) {
      const std::string_view text = variable;  // Slurm writes "4(x2),3"
      const auto count = number_in<std::uint32_t>(text.substr(0, text.find_first_of("(,")));
      if (count && *count > 0) return *count;
    }
  return 1;
}

std::string quoted_key(const std::string& device) {
  return "local.device = \"" + printable(device) + "\": ";
}

bool parse_device(const std::string& device, std::uint32_t& index) {
  constexpr std::string_view kCuda = "cuda";
  index = 0;
  if (device == kCuda || device == kDevicesInTurn) return true;
  if (!device.starts_with("cuda:")) return false;
  const char *begin = device.data() + kCuda.size() + 1, *end = device.data() + device.size();
  const auto [after, error] = std::from_chars(begin, end, index);
  return error == std::errc() && after == end && end - begin <= 6;
}

void require_device_name(const std::string& device) {
  std::uint32_t index = 0;
  if (device != "cpu" && !parse_device(device, index))
    throw ConfigError(quoted_key(device) + "expected cpu, cuda or cuda:N, or cuda:auto");
}

}  // namespace starling::config
