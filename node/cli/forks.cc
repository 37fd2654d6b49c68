#include "node/cli/forks.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cstddef>
#include <map>
#include <mutex>
#include <set>

#include "topology/text.h"

namespace starling::cli {

namespace {

// One end of a socket.
struct SocketName {
  int family = AF_UNSPEC;
  std::string address;  // its bytes, or a path
  std::uint16_t port = 0;

  bool covers(const SocketName& other) const {
    const bool is_any = family != AF_UNIX && address.find_first_not_of('\0') == address.npos;
    return family != AF_UNSPEC && family == other.family && port == other.port &&
           (is_any || address == other.address);
  }
};

template <class Address>
std::string bytes_of_address(const Address& address) {
  return {reinterpret_cast<const char*>(&address), sizeof address};
}

SocketName socket_name_in(std::string_view endpoint) {
  constexpr std::string_view kIpc = "ipc://", kTcp = "tcp://";
  if (endpoint.starts_with(kIpc)) return {AF_UNIX, std::string(endpoint.substr(kIpc.size())), 0};
  if (!endpoint.starts_with(kTcp)) return {};
  endpoint.remove_prefix(kTcp.size());
  const std::size_t colon = endpoint.rfind(':');
  const auto port = number_in<std::uint16_t>(endpoint.substr(colon + 1)).value_or(0);
  std::string_view rest = endpoint.substr(0, colon);
  const std::string host(next_word(rest, "[]%"));
  if (in_addr four{}; ::inet_pton(AF_INET, host.c_str(), &four) == 1)
    return {AF_INET, bytes_of_address(four), port};
  if (in6_addr six{}; ::inet_pton(AF_INET6, host.c_str(), &six) == 1)
    return {AF_INET6, bytes_of_address(six), port};
  return {};
}

SocketName name_of_socket(int descriptor, KeptSockets::Side side) {
  union {
    sockaddr any;
    sockaddr_in four;
    sockaddr_in6 six;
    sockaddr_un path;
  } name{};
  int type = 0;
  socklen_t size = sizeof type;
  if (::getsockopt(descriptor, SOL_SOCKET, SO_TYPE, &type, &size) != 0 || type != SOCK_STREAM)
    return {};
  size = sizeof name;
  if (::getsockname(descriptor, &name.any, &size) != 0) return {};
  const int family = name.any.sa_family;
  if (side == KeptSockets::Side::remote) {
    if (family == AF_UNIX) size = sizeof name;
    // Unlike getpeername(), SO_PEERNAME also answers while the socket connects.
    if ((family == AF_UNIX ? ::getpeername(descriptor, &name.any, &size)
                           : ::getsockopt(descriptor, SOL_SOCKET, SO_PEERNAME, &name, &size)) != 0)
      return {};
  }
  if (family == AF_INET)
    return {family, bytes_of_address(name.four.sin_addr), ntohs(name.four.sin_port)};
  if (family == AF_INET6)
    return {family, bytes_of_address(name.six.sin6_addr), ntohs(name.six.sin6_port)};
  if (family != AF_UNIX || size <= offsetof(sockaddr_un, sun_path)) return {};
  std::string path(name.path.sun_path, size - offsetof(sockaddr_un, sun_path));
  if (path[0] == '\0') path[0] = '@';  // an abstract name of Linux
  return {family, path.substr(0, path.find('\0')), 0};
}

struct KeptFromChildren {
  // It is never destroyed, because threads of a node may outlive main().
  static KeptFromChildren& all() {
    static KeptFromChildren* const kept = [] {
      auto* const made = new KeptFromChildren;
      ::pthread_atfork([] { all().mutex.lock(); }, [] { all().mutex.unlock(); },
                       [] {
                         all().let_go();
                         all().mutex.unlock();
                       });
      return made;
    }();
    return *kept;
  }

  bool has_socket(int descriptor) const {
    const SocketName local = name_of_socket(descriptor, KeptSockets::Side::local);
    const SocketName remote = name_of_socket(descriptor, KeptSockets::Side::remote);
    return std::ranges::any_of(sockets, [&](const auto& entry) {
      const auto& [side, name] = entry.second;
      return name.covers(side == KeptSockets::Side::local ? local : remote);
    });
  }

  // The numbers stay in use, so an object of the parent cannot close a new file of the child.
  void let_go() {
    if (DIR* const open = sockets.empty() ? nullptr : ::opendir("/proc/self/fd")) {
      while (const dirent* const entry = ::readdir(open))
        if (const auto number = number_in<int>(entry->d_name); number && has_socket(*number))
          descriptors.insert(*number);
      ::closedir(open);
    }
    if (descriptors.empty()) return sockets.clear();
    const int nothing = ::open("/dev/null", O_RDWR | O_CLOEXEC);
    for (const int descriptor : descriptors)
      if (::dup3(nothing, descriptor, O_CLOEXEC) < 0) ::close(descriptor);
    ::close(nothing);
    descriptors.clear();
    sockets.clear();
  }

  std::mutex mutex;
  std::set<int> descriptors;
  std::map<std::uint64_t, std::pair<KeptSockets::Side, SocketName>> sockets;
  std::uint64_t next_number = 0;
};

}  // namespace

void keep_from_children(int descriptor) {
  KeptFromChildren& kept = KeptFromChildren::all();
  const std::lock_guard lock(kept.mutex);
  kept.descriptors.insert(descriptor);
}

void close_kept(int descriptor) {
  KeptFromChildren& kept = KeptFromChildren::all();
  const std::lock_guard lock(kept.mutex);
  kept.descriptors.erase(descriptor);
  ::close(descriptor);
}

KeptSockets::KeptSockets(Side side, const std::string& endpoint) {
  KeptFromChildren& kept = KeptFromChildren::all();
  const std::lock_guard lock(kept.mutex);
  number_ = kept.next_number++;
  kept.sockets.emplace(number_, std::pair(side, socket_name_in(endpoint)));
}

KeptSockets::~KeptSockets() {
  KeptFromChildren& kept = KeptFromChildren::all();
  const std::lock_guard lock(kept.mutex);
  kept.sockets.erase(number_);
}

}  // namespace starling::cli
