#include "node/participant/open_host.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <climits>
#include <filesystem>
#include <fstream>
#include <random>
#include <utility>

#include "node/config/address_book.h"
#include "node/config/open_job.h"
#include "node/discovery/host_addresses.h"
#include "node/discovery/token.h"
#include "node/participant/node_options.h"

namespace starling::participant {

namespace {

constexpr std::uint32_t kUsualNeighbors = 6;  // for the number of threads that encrypt
constexpr std::size_t kMostAddresses = 8;

std::string port_of(const std::string& endpoint) { return endpoint.substr(endpoint.rfind(':')); }

bool is_wildcard(const std::string& endpoint) {
  return endpoint.starts_with("tcp://0.0.0.0:") || endpoint.starts_with("tcp://[::]:");
}

bool is_loopback(const std::string& endpoint) {
  return !is_hub_address(endpoint) && on_this_host(parse_endpoint(endpoint).value_or(Endpoint{}));
}

// A host that only joins listens on any port, unless its way out shows that nobody could dial it.
std::string where_to_listen(const Config& config) {
  const std::vector<std::string> join = join_endpoints(config);
  std::string listen = listen_endpoint(config);
  if (listen.empty() && is_hub_address(join[0])) listen = join[0];
  if (is_hub_address(listen)) {
    std::random_device device;
    return listen + "/" + std::to_string(std::uniform_int_distribution<std::int64_t>(1)(device));
  }
  if (!config.local.bind.empty()) return config.local.bind;
  if (!listen.empty()) return is_forwarded(listen) ? "tcp://0.0.0.0" + port_of(listen) : listen;
  if (!config.local.proxy.empty()) return "";
  return std::ranges::all_of(join, is_loopback) ? "tcp://127.0.0.1:*" : any_address();
}

// Loopback serves only a host that has nothing else.
std::string addresses_for_others(const std::string& bound) {
  std::vector<std::string> all = endpoints_behind(bound);
  if (!std::ranges::all_of(all, is_loopback)) std::erase_if(all, is_loopback);
  all.resize(std::min(all.size(), kMostAddresses));
  std::string text;
  for (const std::string& endpoint : all) text += (text.empty() ? "" : " ") + endpoint;
  return text;
}

ZmqOptions options_with_token(Config config) {
  config.shared.topology.nodes = kUsualNeighbors + 1;
  return zmq_options(config, common_keys(keys_of_token(config.local.token_file)));
}

JoinHandshake::Options completed(JoinHandshake::Options options, const Config& config,
                                 const std::string& bound) {
  const std::string listen = listen_endpoint(config);
  if (!listen.empty() && !is_wildcard(listen) && !is_hub_address(listen))
    options.address = listen;
  else if (!bound.empty())
    options.address = addresses_for_others(bound);
  options.join = join_endpoints(config);
  // A first host that starts again finds the others at its hub.
  if (is_hub_address(listen) && std::ranges::count(options.join, listen) == 0)
    options.join.push_back(listen);
  options.may_found = !listen.empty();
  options.shared.merge(shared_values(config));
  const auto span_of = [](double seconds) {
    return std::chrono::duration_cast<Instant>(std::chrono::duration<double>(seconds));
  };
  options.start_limit = span_of(config.local.start_limit);
  options.grace = span_of(config.local.grace);
  return options;
}

}  // namespace

OpenHost::OpenHost(const Config& config, JoinHandshake::Options options)
    : transport_(where_to_listen(config), options_with_token(config)),
      door_(transport_, completed(std::move(options), config, transport_.bound_endpoint())) {}

std::uint32_t origin_of(const NodeFolder& folder) {
  std::array<char, HOST_NAME_MAX + 1> name{};
  gethostname(name.data(), name.size() - 1);
  std::string machine;
  std::ifstream("/etc/machine-id") >> machine;  // containers often have none
  const std::string path = std::filesystem::absolute(folder.path()).lexically_normal();
  return static_cast<std::uint32_t>(secure_word(machine + " " + name.data() + " " + path));
}

std::uint32_t take_free_folder(const std::string& out, std::optional<NodeFolder>& folder) {
  for (std::uint32_t number = 0;; ++number) {
    try {
      folder.emplace(out, number);
      return number;
    } catch (const ConfigError&) {  // another process has it
      if (number == kSlots) throw;
    }
  }
}

void move_to_slot(Experiment& experiment, NodeId slot) {
  experiment.graph = Graph::from_edges(kSlots, {});
  experiment.rows.resize(kSlots);
  experiment.samples.resize(kSlots);
  experiment.weights.resize(kSlots);
  std::swap(experiment.rows[0], experiment.rows[slot]);
  std::swap(experiment.samples[0], experiment.samples[slot]);
  std::swap(experiment.weights[0], experiment.weights[slot]);
}

}  // namespace starling::participant
