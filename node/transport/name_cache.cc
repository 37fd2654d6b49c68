#include "node/transport/name_cache.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <algorithm>
#include <mutex>
#include <thread>
#include <utility>

#include "topology/text.h"

namespace starling::transport {

Addresses look_up_name(const std::string& name) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* list = nullptr;
  if (const int error = ::getaddrinfo(name.c_str(), nullptr, &hints, &list); error != 0)
    return {{}, "cannot resolve the name \"" + name + "\" (" + ::gai_strerror(error) + ")"};
  Addresses addresses;
  for (const addrinfo* entry = list; entry; entry = entry->ai_next) {
    char text[NI_MAXHOST];
    if (::getnameinfo(entry->ai_addr, entry->ai_addrlen, text, sizeof text, nullptr, 0,
                      NI_NUMERICHOST) != 0)
      continue;
    const std::string address = text;
    addresses.found.push_back(entry->ai_family == AF_INET6 ? "[" + address + "]" : address);
  }
  ::freeaddrinfo(list);
  std::ranges::sort(addresses.found);  // a server may rotate them, and dials take them in turn
  return addresses;
}

std::string host_name_in(const std::string& endpoint) {
  constexpr std::string_view kScheme = "tcp://";
  const std::size_t colon = endpoint.rfind(':');
  if (!endpoint.starts_with(kScheme) || colon < kScheme.size()) return {};
  const std::string host = endpoint.substr(kScheme.size(), colon - kScheme.size());
  in_addr address{};
  const bool is_address = host.empty() || host == "*" || host[0] == '[' ||
                          ::inet_pton(AF_INET, host.c_str(), &address) == 1;
  return is_address ? std::string() : host;
}

struct NameCache::Entry {
  std::mutex mutex;
  Addresses addresses;
  bool busy = false;
};

Addresses NameCache::addresses_of(const std::string& name) {
  if (name == "localhost") return {{"127.0.0.1"}, {}};
  std::shared_ptr<Entry>& entry = entries_[name];
  if (!entry) {
    entry = std::make_shared<Entry>();
    entry->addresses.error = "the name \"" + name + "\" is not resolved yet";
  }
  const std::lock_guard lock(entry->mutex);
  if (!std::exchange(entry->busy, true))
    std::thread([entry, name, look_up = look_up_] {  // nothing can interrupt a lookup
      Addresses fresh = look_up(name);
      const std::lock_guard again(entry->mutex);
      if (!fresh.found.empty() || entry->addresses.found.empty())
        entry->addresses = std::move(fresh);
      entry->busy = false;
    })
        .detach();
  return entry->addresses;
}

Addresses NameCache::expand(const std::string& endpoints) {
  Addresses all;
  for (std::string_view rest = endpoints; !rest.empty();) {
    const std::string endpoint(next_word(rest)), name = host_name_in(endpoint);
    if (name.empty()) {
      all.found.push_back(endpoint);
      continue;
    }
    const Addresses host = addresses_of(name);
    for (const std::string& address : host.found)
      all.found.push_back("tcp://" + address + endpoint.substr(endpoint.rfind(':')));
    all.error = host.error;
  }
  if (!all.found.empty()) all.error.clear();
  return all;
}

}  // namespace starling::transport
