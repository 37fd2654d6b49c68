#include "node/transport/zmq_transport.h"

#include <malloc.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <unordered_map>
#include <utility>
#include <vector>

#include "node/cli/forks.h"
#include "node/transport/hub_protocol.h"
#include "node/transport/tunnel.h"
#include "node/transport/zmq_accepted.h"
#include "node/transport/zmq_dialed.h"
#include "node/transport/zmq_socket.h"
#include "topology/text.h"

namespace starling::transport {
namespace {

constexpr int kPollsWithoutWait = 16;   // polls that only read pending sockets, in a row
constexpr int kContextSockets = 16384;  // three for each dialed connection
constexpr Instant kAuditEvery = std::chrono::milliseconds(50);
constexpr std::chrono::seconds kNamesAreFreshFor{2};
constexpr int kListenerEvents = ZMQ_EVENT_ACCEPTED | ZMQ_EVENT_DISCONNECTED |
                                ZMQ_EVENT_HANDSHAKE_FAILED_NO_DETAIL |
                                ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL;

Instant steady_now() {
  return std::chrono::duration_cast<Instant>(std::chrono::steady_clock::now().time_since_epoch());
}

}  // namespace

// Waits for all sockets with one system call, on the descriptors of libzmq (ZMQ_FD). These are
// edge-triggered, and a send may swallow their signal. So a socket is `pending` from a signal or a
// send until a read finds nothing.
class ZmqTransport::Impl {
 public:
  Impl(const std::string& listen, const ZmqOptions& options)
      : options_(options), context_(options.io_threads, kContextSockets) {
    wake_fd_ = ::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (wake_fd_ < 0) throw TransportError("cannot create an eventfd: too many open files");
    try {
      if (options_.keys) authenticator_.emplace(context_, *options_.keys);
      if (!listen.empty()) listen_also(listen);
    } catch (...) {
      ::close(wake_fd_);
      throw;
    }
  }
  ~Impl() { ::close(wake_fd_); }
  Impl(const Impl&) = delete;
  Impl& operator=(const Impl&) = delete;

  ConnectionId dial(const std::string& endpoint);
  std::vector<std::string> addresses_of(const std::string& endpoint) {
    return options_.proxy ? std::vector{endpoint}
                          : names_.expand(endpoint, kNamesAreFreshFor).found;
  }
  void close(ConnectionId connection);
  bool send(ConnectionId connection, std::span<const std::byte> head, const SharedBytes* payload);
  void poll(Instant timeout, TransportEvents& events);
  bool authenticated_as(ConnectionId connection, std::uint32_t node) const;
  Remote remote(ConnectionId connection) const;
  Traffic traffic(ConnectionId connection) const;
  void use_keys(const KeyBook& book);
  void trust(ConnectionId connection) {
    if (listener_ && AcceptedConnections::is_accepted(connection))
      listener_->accepted.trust(connection);
  }

  void wake() const {
    const std::uint64_t one = 1;
    // A full counter means that a wake-up is already on its way.
    [[maybe_unused]] const auto written = ::write(wake_fd_, &one, sizeof one);
  }

  void listen_also(const std::string& endpoint) {
    const bool at_hub = is_hub_address(endpoint), is_first = !listener_;
    const std::string here = at_hub ? "tcp://127.0.0.1:*" : endpoint;
    const Bound local = is_first ? listener_.emplace(context_, options_, here).bound
                                 : listen_on(listener_->socket, here);
    kept_.emplace_back(KeptSockets::Side::local, local.endpoint);
    if (at_hub) hubs_.emplace_back(endpoint, local.endpoint, options_);
    if (at_hub) own_hub_ids_ += " " + hub_protocol::id_in(endpoint);
    if (at_hub && is_first) listener_->bound.endpoint = endpoint;
    listener_->pending = items_stale_ = true;
  }
  const Bound& bound() const {
    static const Bound kNowhere;
    return listener_ ? listener_->bound : kNowhere;
  }
  ZmqCounters counters() const {
    ZmqCounters all = counters_;
    if (listener_) listener_->accepted.count(all);
    if (authenticator_) all.unknown_keys += authenticator_->num_refused();
    all.known_endpoints = history_.size() + names_.size();
    return all;
  }

 private:
  struct Listener {
    Listener(zmq::context_t& context, const ZmqOptions& options, const std::string& endpoint)
        : socket(make_router(context, options, is_ipv6(endpoint))),
          monitor(context, socket, kListenerEvents),
          accepted(monitor, options),
          bound(listen_on(socket, endpoint)) {}
    bool has_input() const { return pending || accepted.any_closed(); }

    zmq::socket_t socket;
    Monitor monitor;
    AcceptedConnections accepted;
    Bound bound;
    bool pending = true;
  };

  DialTarget next_target(const std::string& endpoints);
  std::string hub_request_for(const DialTarget& target);
  void forget_unused_endpoints(Instant now);
  void retire(DialedConnection& dialed);
  void rebuild_items();
  bool read_pending(TransportEvents& events);
  bool read_listener(TransportEvents& events);
  bool anything_pending() const;
  bool wait(Instant timeout);
  void take_signals(TransportEvents& events);
  void audit(Instant now);
  Instant next_deadline() const;
  void expire(Instant now, TransportEvents& events);

  ZmqOptions options_;
  ZmqCounters counters_;
  std::list<KeptSockets> kept_;  // the listeners close with the context
  zmq::context_t context_;
  int wake_fd_ = -1;
  std::optional<Authenticator> authenticator_;  // must exist before the listener
  std::optional<Listener> listener_;
  std::list<HubWaiting> hubs_;
  std::string own_hub_ids_;                     // each after a space
  std::map<std::string, DialHistory> history_;  // by the argument of dial()
  NameCache names_;
  ConnectionId next_id_ = 1;
  std::unordered_map<ConnectionId, std::unique_ptr<DialedConnection>> dials_;
  std::vector<std::unique_ptr<DialedConnection>> retired_;  // see retire()

  // items_: wake-up, ROUTER, its monitor, authenticator, then DEALER and monitor of each polled_.
  static constexpr std::size_t kFirstDial = 4;
  std::vector<pollfd> items_;
  std::vector<DialedConnection*> polled_;
  bool items_stale_ = true;
  int polls_without_wait_ = 0;
  Instant last_audit_{};
  zmq::message_t head_, payload_;
};

ConnectionId ZmqTransport::Impl::dial(const std::string& endpoint) {
  const Instant deadline = steady_now() + options_.connect_timeout + options_.handshake_timeout;
  DialTarget target = next_target(endpoint);
  if (is_hub_address(target.endpoint)) target.hub_request = hub_request_for(target);
  const ConnectionId id = next_id_++;
  dials_.emplace(id, std::make_unique<DialedConnection>(id, context_, options_, target, deadline));
  items_stale_ = true;
  return id;
}

DialTarget ZmqTransport::Impl::next_target(const std::string& endpoints) {
  const std::vector<std::string> no_key{""};
  Addresses addresses = options_.proxy ? Addresses() : names_.expand(endpoints);
  for (std::string_view rest = endpoints; options_.proxy && !rest.empty();)
    addresses.found.emplace_back(next_word(rest));
  if (!options_.keys) return history_[endpoints].next(endpoints, addresses, no_key);
  if (options_.keys->is_common) {
    DialHistory only_choice;
    DialHistory& history = addresses.found.size() > 1 ? history_[endpoints] : only_choice;
    history.dialed_at = steady_now();
    return history.next(endpoints, addresses, {options_.keys->own.public_key});
  }
  const KeyBook::Entry* const entry = options_.keys->at(endpoints);
  if (!entry || entry->public_keys.empty())
    throw TransportError("cannot dial \"" + endpoints + "\": the address book has no key for it");
  return history_[endpoints].next(endpoints, addresses, entry->public_keys);
}

std::string ZmqTransport::Impl::hub_request_for(const DialTarget& target) {
  using namespace hub_protocol;
  if (!has_common_keys(options_)) return std::string(kCall) + target.server_key;
  if (const std::string id = id_in(target.endpoint); !id.empty()) return std::string(kCall) + id;
  DialHistory& history = history_[target.endpoint];
  history.dialed_at = steady_now();
  // A random start spreads the newcomers over the hosts.
  if (!history.turn) secret_random(std::as_writable_bytes(std::span(&history.turn.emplace(), 1)));
  return std::string(kAny) + std::to_string(++*history.turn) + own_hub_ids_;
}

// The hosts of an open job come and go, and each has a new address.
void ZmqTransport::Impl::forget_unused_endpoints(Instant now) {
  names_.forget_after(options_.endpoint_memory);
  std::erase_if(history_, [&](const auto& entry) {
    return now - entry.second.dialed_at > options_.endpoint_memory;
  });
}

void ZmqTransport::Impl::close(ConnectionId connection) {
  if (AcceptedConnections::is_accepted(connection)) {
    if (listener_) listener_->accepted.close(connection);
    return;
  }
  const auto found = dials_.find(connection);
  if (found != dials_.end()) retire(*found->second);
}

// Closes the sockets at once. The object lives until the next poll, because a loop may still use
// it.
void ZmqTransport::Impl::retire(DialedConnection& dialed) {
  if (const auto history = history_.find(dialed.target().node); history != history_.end())
    history->second.ended(dialed.target(), dialed.is_open());
  dialed.close();
  const auto found = dials_.find(dialed.id());
  retired_.push_back(std::move(found->second));
  dials_.erase(found);
  items_stale_ = true;
}

bool ZmqTransport::Impl::send(ConnectionId connection, std::span<const std::byte> head,
                              const SharedBytes* payload) {
  SendResult result = SendResult::unreachable;
  if (AcceptedConnections::is_accepted(connection)) {
    if (!listener_ || !listener_->accepted.is_open(connection)) return false;
    listener_->pending = true;
    zmq::message_t routing_id = AcceptedConnections::routing_id_of(connection);
    result = send_part(listener_->socket, routing_id, true);
    if (result == SendResult::sent) result = send_frame(listener_->socket, head, payload);
  } else if (const auto found = dials_.find(connection); found != dials_.end()) {
    result = found->second->send(head, payload);
  }
  if (result == SendResult::full) ++counters_.full_queues;
  return result == SendResult::sent;
}

void ZmqTransport::Impl::poll(Instant timeout, TransportEvents& events) {
  retired_.clear();
  if (items_stale_) rebuild_items();
  const Instant now = steady_now();
  audit(now);
  const bool delivered = read_pending(events);
  if (delivered && ++polls_without_wait_ < kPollsWithoutWait) return;
  polls_without_wait_ = 0;
  if (delivered || anything_pending()) timeout = Instant{0};
  if (wait(std::clamp(timeout, Instant{0}, std::max(next_deadline() - now, Instant{0})))) {
    take_signals(events);
    read_pending(events);
  }
  expire(now, events);
}

void ZmqTransport::Impl::rebuild_items() {
  items_.clear();
  polled_.clear();
  const auto add = [&](int fd) { items_.push_back({fd, POLLIN, 0}); };  // poll() skips -1
  add(wake_fd_);
  add(listener_ ? fd_of(listener_->socket) : -1);
  add(listener_ ? listener_->monitor.fd() : -1);
  add(authenticator_ ? authenticator_->fd() : -1);
  for (const auto& [id, dialed] : dials_) {
    polled_.push_back(dialed.get());
    add(dialed->socket_fd());
    add(dialed->monitor_fd());
  }
  items_stale_ = false;
}

bool ZmqTransport::Impl::wait(Instant timeout) {
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(timeout);
  const timespec limit{.tv_sec = static_cast<time_t>(seconds.count()),
                       .tv_nsec = static_cast<long>((timeout - seconds).count())};
  const int ready = ::ppoll(items_.data(), items_.size(), &limit, nullptr);
  if (ready < 0 && errno != EINTR && errno != ENOMEM)
    throw TransportError(std::string("poll: ") + zmq_strerror(errno));
  return ready > 0;
}

// Monitors come before data, so opened() comes before the first frame.
void ZmqTransport::Impl::take_signals(TransportEvents& events) {
  const auto signaled = [&](std::size_t item) { return items_[item].revents != 0; };
  if (signaled(0)) {
    std::uint64_t count = 0;
    [[maybe_unused]] const auto taken = ::read(wake_fd_, &count, sizeof count);
  }
  if (signaled(1)) listener_->pending = true;
  if (signaled(2)) listener_->accepted.update();
  if (signaled(3)) authenticator_->answer_requests();
  for (std::size_t i = 0; i < polled_.size(); ++i) {
    if (signaled(kFirstDial + 2 * i)) polled_[i]->socket_signaled();
    if (signaled(kFirstDial + 2 * i + 1)) polled_[i]->monitor_signaled(events);
  }
}

bool ZmqTransport::Impl::anything_pending() const {
  if (items_stale_ || (listener_ && listener_->has_input())) return true;
  return std::ranges::any_of(polled_, [](const auto* dialed) { return dialed->pending(); });
}

bool ZmqTransport::Impl::read_pending(TransportEvents& events) {
  bool delivered = listener_ && listener_->has_input() && read_listener(events);
  for (DialedConnection* const dialed : polled_) {
    if (dialed->is_closed() || !dialed->pending()) continue;
    delivered = dialed->read(events, counters_) || delivered;
    if (dialed->is_closed() || dialed->ending() == nullptr) continue;
    retire(*dialed);
    events.closed(dialed->id(), *dialed->ending());
    delivered = true;
  }
  return delivered;
}

bool ZmqTransport::Impl::read_listener(TransportEvents& events) {
  AcceptedConnections& accepted = listener_->accepted;
  bool delivered = false;
  // On a busy host, a whole batch of requests could hold back the heartbeats for longer than grace.
  const Instant until = steady_now() + std::chrono::milliseconds(100);
  for (int i = 0; i < kReadBatch && (i == 0 || steady_now() < until); ++i) {
    // A send inside received() may swallow a signal, so keep this set until nothing is left.
    listener_->pending = true;
    if (!receive_part(listener_->socket, head_)) {
      listener_->pending = false;
      break;
    }
    const auto counter = AcceptedConnections::counter_in({head_.data<std::byte>(), head_.size()});
    const Reading reading = read_message(listener_->socket, head_, payload_);
    delivered = true;
    if (!counter || reading != Reading::message)
      ++counters_.malformed_messages;
    else if (!accepted.admit(*counter, head_))
      ++counters_.late_messages;
    else
      deliver(AcceptedConnections::connection_of(*counter), head_, payload_, events);
  }
  if (listener_->pending) return delivered;
  // Take these before the next look at the monitor. It may report connections with unread frames.
  const auto closed = accepted.take_closed();
  accepted.close_endless();
  for (const auto& [connection, reason] : closed) {
    events.closed(connection, {reason});
    delivered = true;
  }
  return delivered;
}

void ZmqTransport::Impl::audit(Instant now) {
  if (now - last_audit_ < kAuditEvery) return;
  last_audit_ = now;
  if (has_common_keys(options_)) forget_unused_endpoints(now);
  if (listener_) {
    listener_->accepted.audit(now);
    listener_->pending = true;
  }
  for (DialedConnection* const dialed : polled_) dialed->audit();
}

Remote ZmqTransport::Impl::remote(ConnectionId connection) const {
  if (AcceptedConnections::is_accepted(connection))
    return listener_ ? listener_->accepted.remote(connection) : Remote();
  const auto found = dials_.find(connection);
  if (found == dials_.end() || !found->second->is_open()) return {};
  return {found->second->target().endpoint, found->second->server_key()};
}

Traffic ZmqTransport::Impl::traffic(ConnectionId connection) const {
  if (AcceptedConnections::is_accepted(connection))
    return listener_ ? listener_->accepted.traffic(connection) : Traffic();
  const auto found = dials_.find(connection);
  return found == dials_.end() ? Traffic() : found->second->traffic();
}

bool ZmqTransport::Impl::authenticated_as(ConnectionId connection, std::uint32_t node) const {
  if (!options_.keys || options_.keys->is_common) return true;
  const KeyBook::Entry* const owner = options_.keys->owner_of(remote(connection).public_key);
  return owner && owner->node == node;
}

void ZmqTransport::Impl::use_keys(const KeyBook& book) {
  if (options_.keys->is_common) return;  // no key belongs to a node
  options_.keys->nodes = book.nodes;
  authenticator_->use(book);
  const auto allowed = [&](const std::string& key) { return book.owner_of(key) != nullptr; };
  if (listener_) listener_->accepted.close_unless(allowed);
  for (const auto& [id, dialed] : dials_)
    if (!allowed(dialed->server_key())) dialed->end("its key is no longer in the address book");
}

Instant ZmqTransport::Impl::next_deadline() const {
  Instant first = Instant::max();
  for (const DialedConnection* const dialed : polled_)
    if (!dialed->is_open()) first = std::min(first, dialed->deadline());
  return first;
}

// Sometimes libzmq reports no event.
void ZmqTransport::Impl::expire(Instant now, TransportEvents& events) {
  for (DialedConnection* const dialed : polled_) {
    if (dialed->is_open() || dialed->is_closed() || now < dialed->deadline()) continue;
    retire(*dialed);
    events.closed(dialed->id(), {"no connection in time"});
  }
}

std::string zmq_version() {
  const auto [major, minor, patch] = zmq::version();
  return std::to_string(major) + "." + std::to_string(minor) + "." + std::to_string(patch);
}

bool tune_malloc() {
#if defined(__GLIBC__)
  constexpr int kMiB = 1 << 20;
  // No short-circuit: a refused setting must not prevent the others.
  const int accepted = mallopt(M_MMAP_THRESHOLD, 32 * kMiB) +
                       mallopt(M_TRIM_THRESHOLD, 1024 * kMiB) + mallopt(M_TOP_PAD, 16 * kMiB);
  return accepted == 3;
#else
  return false;
#endif
}

ZmqTransport::ZmqTransport(const std::string& listen, const ZmqOptions& options)
    : impl_(std::make_unique<Impl>(listen, options)) {}
ZmqTransport::~ZmqTransport() = default;

const std::string& ZmqTransport::bound_endpoint() const { return impl_->bound().endpoint; }
const std::string& ZmqTransport::listen_note() const { return impl_->bound().note; }
void ZmqTransport::listen_also(const std::string& endpoint) { impl_->listen_also(endpoint); }
ZmqCounters ZmqTransport::counters() const { return impl_->counters(); }
Instant ZmqTransport::now() const { return steady_now(); }
ConnectionId ZmqTransport::dial(const std::string& endpoint) { return impl_->dial(endpoint); }
std::vector<std::string> ZmqTransport::addresses_of(const std::string& endpoint) {
  return impl_->addresses_of(endpoint);
}
void ZmqTransport::close(ConnectionId connection) { impl_->close(connection); }
void ZmqTransport::use_keys(const KeyBook& book) { impl_->use_keys(book); }
bool ZmqTransport::authenticated_as(ConnectionId connection, std::uint32_t node) const {
  return impl_->authenticated_as(connection, node);
}
std::string ZmqTransport::describe(ConnectionId connection) const {
  const auto [address, key] = impl_->remote(connection);
  return "address " + address + (key.empty() ? ", no key" : ", key " + key);
}
Traffic ZmqTransport::traffic(ConnectionId connection) const { return impl_->traffic(connection); }
void ZmqTransport::trust(ConnectionId connection) { impl_->trust(connection); }
bool ZmqTransport::send(ConnectionId connection, std::span<const std::byte> head,
                        const SharedBytes* payload) {
  return impl_->send(connection, head, payload);
}
void ZmqTransport::poll(Instant timeout, TransportEvents& events) { impl_->poll(timeout, events); }
void ZmqTransport::wake() { impl_->wake(); }

}  // namespace starling::transport
