#include "node/network/transport/zmq_transport.h"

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
#include "node/network/transport/handover.h"
#include "node/network/transport/hub_protocol.h"
#include "node/network/transport/tunnel.h"
#include "node/network/transport/zmq_accepted.h"
#include "node/network/transport/zmq_dialed.h"
#include "node/network/transport/zmq_socket.h"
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
// In the id of a second carrier, beside the bit of AcceptedConnections.
constexpr ConnectionId kSecondBit = ConnectionId{1} << 62;

Instant steady_now() {
  return std::chrono::duration_cast<Instant>(std::chrono::steady_clock::now().time_since_epoch());
}

}  // namespace

// Waits for all sockets with one system call, on the descriptors of libzmq (ZMQ_FD). These are
// edge-triggered, and a send may swallow their signal. So a socket is `pending` from a signal or a
// send until a read finds nothing.
//
// Its connections are the carriers of a Handover, through which all frames and events pass.
class ZmqTransport::Impl final : public Carriers {
 public:
  Impl(const std::string& listen, const ZmqOptions& options)
      : options_(options),
        context_(options.io_threads, kContextSockets),
        handover_(*this, {.helpers = options.seal_helpers,
                          .most_early = static_cast<std::size_t>(options.high_water),
                          .limit = options.connect_timeout + options.handshake_timeout,
                          .wake = [this] { wake(); }}) {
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
  ~Impl() override {
    handover_.stop_waking();
    ::close(wake_fd_);
  }
  Impl(const Impl&) = delete;
  Impl& operator=(const Impl&) = delete;

  ConnectionId dial(const std::string& endpoint);
  std::vector<std::string> addresses_of(const std::string& endpoint) {
    return options_.proxy ? std::vector{endpoint}
                          : names_.expand(endpoint, kNamesAreFreshFor).found;
  }
  void poll(Instant timeout, TransportEvents& events);
  bool authenticated_as(ConnectionId connection, std::uint32_t node) const;
  void use_keys(const KeyBook& book);
  bool has_keys() const { return options_.keys.has_value(); }
  Handover& handover() { return handover_; }

  // Carriers
  Instant now() const override { return steady_now(); }
  void close(ConnectionId connection) override;
  bool send(ConnectionId connection, std::span<const std::byte> head,
            const SharedBytes* payload) override;
  Remote remote(ConnectionId connection) const override;
  Traffic traffic(ConnectionId connection) const override;
  void trust(ConnectionId connection) override {
    if (Listener* const listener = listener_of(connection)) listener->accepted.trust(connection);
  }
  bool is_dialed(ConnectionId id) const override { return !AcceptedConnections::is_accepted(id); }
  bool is_second(ConnectionId id) const override { return (id & kSecondBit) != 0; }
  std::uint16_t port_of(ConnectionId first) const override;
  std::uint16_t expect_second(ConnectionId first, const std::string& ticket) override;
  void withdraw(const std::string& ticket) override { authenticator_->withdraw(ticket); }
  ConnectionId dial_second(ConnectionId first, std::uint16_t port,
                           const std::string& ticket) override;

  void wake() const {
    const std::uint64_t one = 1;
    // A full counter means that a wake-up is already on its way.
    [[maybe_unused]] const auto written = ::write(wake_fd_, &one, sizeof one);
  }

  void listen_also(const std::string& endpoint) {
    const bool at_hub = is_hub_address(endpoint), is_first = !listener_;
    const std::string here = at_hub ? "tcp://127.0.0.1:*" : endpoint;
    const Bound local = bind(listener_, here, 0);
    if (at_hub) hubs_.emplace_back(endpoint, local.endpoint, options_);
    if (at_hub) own_hub_ids_ += " " + hub_protocol::id_in(endpoint);
    if (at_hub && is_first) listener_->bound.endpoint = endpoint;
  }
  std::vector<std::string> second_endpoints() const {
    std::vector<std::string> all;
    for (const auto& [host, port] : second_ports_) all.push_back(tcp_endpoint({host, port}));
    return all;
  }
  const Bound& bound() const {
    static const Bound kNowhere;
    return listener_ ? listener_->bound : kNowhere;
  }
  ZmqCounters counters() const {
    ZmqCounters all = counters_;
    for (const Listener* const listener : listeners_) listener->accepted.count(all);
    all.bad_sealed_frames = handover_.num_bad_frames();
    if (authenticator_) all.unknown_keys += authenticator_->num_refused();
    all.known_endpoints = history_.size() + names_.size();
    return all;
  }

 private:
  struct Listener {
    Listener(zmq::context_t& context, const ZmqOptions& options, const std::string& endpoint,
             ConnectionId mark_of_ids)
        : mark(mark_of_ids),
          socket(make_router(context, options, is_ipv6(endpoint), mark != 0)),
          monitor(context, socket, kListenerEvents),
          accepted(monitor, options),
          bound(listen_on(socket, endpoint)) {}
    bool has_input() const { return pending || accepted.any_closed(); }

    const ConnectionId mark;  // 0 or kSecondBit
    zmq::socket_t socket;
    Monitor monitor;
    AcceptedConnections accepted;
    Bound bound;
    bool pending = true;
  };

  static std::string tcp_endpoint(const HostPort& at) { return "tcp://" + at.text(); }
  Bound bind(std::unique_ptr<Listener>& listener, const std::string& endpoint, ConnectionId mark);
  // Null: the connection is dialed.
  Listener* listener_of(ConnectionId id) const {
    return is_dialed(id) ? nullptr : (is_second(id) ? second_listener_ : listener_).get();
  }
  ConnectionId begin_dial(const DialTarget& target, ConnectionId mark);
  void begin_probe(const DialedConnection& failed);
  DialTarget next_target(const std::string& endpoints);
  std::string hub_request_for(const DialTarget& target);
  void forget_unused_endpoints(Instant now);
  void retire(DialedConnection& dialed);
  void rebuild_items();
  bool read_pending(TransportEvents& events);
  bool read_listener(Listener& listener, TransportEvents& events);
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
  std::unique_ptr<Listener> listener_, second_listener_;
  std::vector<Listener*> listeners_;                   // those that poll() watches
  std::map<std::string, std::uint16_t> second_ports_;  // by the address of this host
  std::list<HubWaiting> hubs_;
  std::string own_hub_ids_;                     // each after a space
  std::map<std::string, DialHistory> history_;  // by the argument of dial()
  NameCache names_;
  ConnectionId next_id_ = 1;
  std::unordered_map<ConnectionId, std::unique_ptr<DialedConnection>> dials_;
  std::vector<std::unique_ptr<DialedConnection>> retired_;  // see retire()

  // items_: wake-up, authenticator, then socket and monitor of each of listeners_ and polled_.
  std::vector<pollfd> items_;
  std::vector<DialedConnection*> polled_;
  bool items_stale_ = true;
  int polls_without_wait_ = 0;
  Instant last_audit_{};
  zmq::message_t head_, payload_;
  Handover handover_;
};

Bound ZmqTransport::Impl::bind(std::unique_ptr<Listener>& listener, const std::string& endpoint,
                               ConnectionId mark) {
  const bool is_new = !listener;
  if (is_new) listener = std::make_unique<Listener>(context_, options_, endpoint, mark);
  Bound local = is_new ? listener->bound : listen_on(listener->socket, endpoint);
  kept_.emplace_back(KeptSockets::Side::local, local.endpoint);
  listener->pending = items_stale_ = true;
  last_audit_ = {};  // the time of a stranger counts from the audit before its call
  return local;
}

ConnectionId ZmqTransport::Impl::dial(const std::string& endpoint) {
  DialTarget target = next_target(endpoint);
  if (is_hub_address(target.endpoint)) target.hub_request = hub_request_for(target);
  return begin_dial(target, 0);
}

ConnectionId ZmqTransport::Impl::begin_dial(const DialTarget& target, ConnectionId mark) {
  const Instant deadline = steady_now() + options_.connect_timeout + options_.handshake_timeout;
  const ConnectionId id = next_id_++ | mark;
  dials_.emplace(id, std::make_unique<DialedConnection>(id, context_, options_, target, deadline));
  items_stale_ = true;
  return id;
}

// It continues the call that has failed, under the same id.
void ZmqTransport::Impl::begin_probe(const DialedConnection& failed) {
  DialTarget target = failed.target();
  target.is_probe = true;
  target.node.clear();  // the history has counted this call
  const Instant deadline =
      std::min<Instant>(failed.deadline(), steady_now() + options_.connect_timeout);
  dials_.emplace(failed.id(), std::make_unique<DialedConnection>(failed.id(), context_, options_,
                                                                 target, deadline));
}

std::uint16_t ZmqTransport::Impl::port_of(ConnectionId first) const {
  std::optional<HostPort> end;
  if (const Listener* const listener = listener_of(first)) {
    end = listener->accepted.local_end(first);
  } else if (const auto found = dials_.find(first); found != dials_.end()) {
    const std::string& endpoint = found->second->target().endpoint;
    if (!found->second->has_tunnel() && endpoint.starts_with("tcp://"))
      end = host_port_in(endpoint);
  }
  return end ? end->port : 0;
}

// The first port has accepted this connection at this address, so local.bind allows the address.
std::uint16_t ZmqTransport::Impl::expect_second(ConnectionId first, const std::string& ticket) try {
  const auto end = listener_->accepted.local_end(first);
  if (!end) return 0;
  if (!second_ports_.contains(end->host)) {
    std::string any_port = tcp_endpoint(*end);
    any_port.replace(any_port.rfind(':'), any_port.npos, ":*");
    const auto bound = host_port_in(bind(second_listener_, any_port, kSecondBit).endpoint);
    if (!bound) return 0;
    second_ports_[end->host] = bound->port;
  }
  authenticator_->expect(ticket);
  return second_ports_[end->host];
} catch (const TransportError&) {
  return 0;
} catch (const zmq::error_t&) {  // too many open files
  return 0;
}

ConnectionId ZmqTransport::Impl::dial_second(ConnectionId first, std::uint16_t port,
                                             const std::string& ticket) {
  DialTarget target;
  const std::string endpoint = remote(first).address;
  target.endpoint = endpoint.substr(0, endpoint.rfind(':') + 1) + std::to_string(port);
  target.ticket = ticket;
  return begin_dial(target, kSecondBit);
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
  if (Listener* const listener = listener_of(connection))
    return listener->accepted.close(connection);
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
  if (Listener* const listener = listener_of(connection)) {
    if (!listener->accepted.is_open(connection)) return false;
    listener->pending = true;
    zmq::message_t routing_id = AcceptedConnections::routing_id_of(connection);
    result = send_part(listener->socket, routing_id, true);
    if (result == SendResult::sent) result = send_frame(listener->socket, head, payload);
  } else if (const auto found = dials_.find(connection); found != dials_.end()) {
    result = found->second->send(head, payload);
  }
  if (result == SendResult::full) ++counters_.full_queues;
  return result == SendResult::sent;
}

void ZmqTransport::Impl::poll(Instant timeout, TransportEvents& events) {
  if (handover_.begin_poll(events)) timeout = Instant{0};
  retired_.clear();
  if (items_stale_) rebuild_items();
  const Instant now = steady_now();
  audit(now);
  const bool delivered = read_pending(handover_);
  if (delivered && ++polls_without_wait_ < kPollsWithoutWait) return;
  polls_without_wait_ = 0;
  if (delivered || anything_pending()) timeout = Instant{0};
  if (wait(std::clamp(timeout, Instant{0}, std::max(next_deadline() - now, Instant{0})))) {
    take_signals(handover_);
    read_pending(handover_);
  }
  expire(now, handover_);
}

void ZmqTransport::Impl::rebuild_items() {
  items_.clear();
  listeners_.clear();
  polled_.clear();
  const auto add = [&](int fd) { items_.push_back({fd, POLLIN, 0}); };  // poll() skips -1
  add(wake_fd_);
  add(authenticator_ ? authenticator_->fd() : -1);
  for (Listener* const listener : {listener_.get(), second_listener_.get()}) {
    if (!listener) continue;
    listeners_.push_back(listener);
    add(fd_of(listener->socket));
    add(listener->monitor.fd());
  }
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
  auto next_is_signaled = [item = items_.begin()]() mutable { return item++->revents != 0; };
  if (next_is_signaled()) {
    std::uint64_t count = 0;
    [[maybe_unused]] const auto taken = ::read(wake_fd_, &count, sizeof count);
  }
  if (next_is_signaled()) authenticator_->answer_requests();
  for (Listener* const listener : listeners_) {
    if (next_is_signaled()) listener->pending = true;
    if (next_is_signaled()) listener->accepted.update();
  }
  for (DialedConnection* const dialed : polled_) {
    if (next_is_signaled()) dialed->socket_signaled();
    if (next_is_signaled()) dialed->monitor_signaled(events);
  }
}

bool ZmqTransport::Impl::anything_pending() const {
  if (items_stale_ || std::ranges::any_of(listeners_, &Listener::has_input)) return true;
  return std::ranges::any_of(polled_, [](const auto* dialed) { return dialed->pending(); });
}

bool ZmqTransport::Impl::read_pending(TransportEvents& events) {
  bool delivered = false;
  for (Listener* const listener : listeners_)
    delivered = (listener->has_input() && read_listener(*listener, events)) || delivered;
  for (DialedConnection* const dialed : polled_) {
    if (dialed->is_closed() || !dialed->pending()) continue;
    delivered = dialed->read(events, counters_) || delivered;
    if (dialed->is_closed() || dialed->ending() == nullptr) continue;
    retire(*dialed);
    if (dialed->needs_probe())
      begin_probe(*dialed);
    else
      events.closed(dialed->id(), *dialed->ending());
    delivered = true;
  }
  return delivered;
}

bool ZmqTransport::Impl::read_listener(Listener& listener, TransportEvents& events) {
  AcceptedConnections& accepted = listener.accepted;
  bool delivered = false;
  // On a busy host, a whole batch of requests could hold back the heartbeats for longer than grace.
  const Instant until = steady_now() + std::chrono::milliseconds(100);
  for (int i = 0; i < kReadBatch && (i == 0 || steady_now() < until); ++i) {
    // A send inside received() may swallow a signal, so keep this set until nothing is left.
    listener.pending = true;
    if (!receive_part(listener.socket, head_)) {
      listener.pending = false;
      break;
    }
    const auto counter = AcceptedConnections::counter_in({head_.data<std::byte>(), head_.size()});
    const Reading reading = read_message(listener.socket, head_, payload_);
    delivered = true;
    if (!counter || reading != Reading::message)
      ++counters_.malformed_messages;
    else if (!accepted.admit(*counter, head_))
      ++counters_.late_messages;
    else
      deliver(AcceptedConnections::connection_of(*counter) | listener.mark, head_, payload_,
              events);
  }
  if (listener.pending) return delivered;
  // Take these before the next look at the monitor. It may report connections with unread frames.
  const auto closed = accepted.take_closed();
  accepted.close_endless();
  for (const auto& [connection, reason] : closed) {
    events.closed(connection | listener.mark, {reason});
    delivered = true;
  }
  return delivered;
}

void ZmqTransport::Impl::audit(Instant now) {
  if (now - last_audit_ < kAuditEvery) return;
  last_audit_ = now;
  if (has_common_keys(options_)) forget_unused_endpoints(now);
  for (Listener* const listener : listeners_) {
    listener->accepted.audit(now);
    listener->pending = true;
  }
  for (DialedConnection* const dialed : polled_) dialed->audit(now);
}

Remote ZmqTransport::Impl::remote(ConnectionId connection) const {
  if (const Listener* const listener = listener_of(connection))
    return listener->accepted.remote(connection);
  const auto found = dials_.find(connection);
  if (found == dials_.end() || !found->second->is_open()) return {};
  return {found->second->target().endpoint, found->second->server_key()};
}

Traffic ZmqTransport::Impl::traffic(ConnectionId connection) const {
  if (const Listener* const listener = listener_of(connection))
    return listener->accepted.traffic(connection);
  const auto found = dials_.find(connection);
  return found == dials_.end() ? Traffic() : found->second->traffic();
}

bool ZmqTransport::Impl::authenticated_as(ConnectionId connection, std::uint32_t node) const {
  if (!options_.keys || options_.keys->is_common) return true;
  const KeyBook::Entry* const owner =
      options_.keys->owner_of(handover_.remote(connection).public_key);
  return owner && owner->node == node;
}

void ZmqTransport::Impl::use_keys(const KeyBook& book) {
  if (options_.keys->is_common) return;  // no key belongs to a node
  options_.keys->nodes = book.nodes;
  authenticator_->use(book);
  const auto allowed = [&](const std::string& key) { return book.owner_of(key) != nullptr; };
  const std::string reason = "its key is no longer in the address book";
  handover_.end_unless(allowed, {reason});
  if (listener_) listener_->accepted.close_unless(allowed);
  for (const auto& [id, dialed] : dials_)
    if (!is_second(id) && !allowed(dialed->server_key())) dialed->end(reason);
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
    events.closed(dialed->id(), {.text = "no connection in time", .is_timeout = true});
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
  const int accepted = mallopt(M_MMAP_THRESHOLD, 32 * kMiB) + mallopt(M_MMAP_MAX, 0) +
                       mallopt(M_TRIM_THRESHOLD, 1024 * kMiB) + mallopt(M_TOP_PAD, 16 * kMiB);
  return accepted == 4;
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
std::vector<std::string> ZmqTransport::second_endpoints() const {
  return impl_->second_endpoints();
}
void ZmqTransport::expect_frames_of(std::size_t bytes) {
  impl_->handover().expect_frames_of(bytes);
}
ZmqCounters ZmqTransport::counters() const { return impl_->counters(); }
Instant ZmqTransport::now() const { return steady_now(); }
ConnectionId ZmqTransport::dial(const std::string& endpoint) { return impl_->dial(endpoint); }
std::vector<std::string> ZmqTransport::addresses_of(const std::string& endpoint) {
  return impl_->addresses_of(endpoint);
}
void ZmqTransport::close(ConnectionId connection) { impl_->handover().close(connection); }
void ZmqTransport::use_keys(const KeyBook& book) { impl_->use_keys(book); }
bool ZmqTransport::authenticated_as(ConnectionId connection, std::uint32_t node) const {
  return impl_->authenticated_as(connection, node);
}
std::string ZmqTransport::describe(ConnectionId connection) const {
  const auto [address, key] = impl_->handover().remote(connection);
  return "address " + address + (key.empty() ? ", no key" : ", key " + key);
}
Traffic ZmqTransport::traffic(ConnectionId connection) const {
  return impl_->handover().traffic(connection);
}
Protection ZmqTransport::protection(ConnectionId connection) const {
  return impl_->has_keys() ? impl_->handover().protection(connection) : Protection();
}
void ZmqTransport::trust(ConnectionId connection) {
  impl_->trust(connection);
  if (impl_->has_keys()) impl_->handover().watch(connection);
}
bool ZmqTransport::send(ConnectionId connection, std::span<const std::byte> head,
                        const SharedBytes* payload) {
  return impl_->handover().send(connection, head, payload);
}
void ZmqTransport::poll(Instant timeout, TransportEvents& events) { impl_->poll(timeout, events); }
void ZmqTransport::wake() { impl_->wake(); }

}  // namespace starling::transport
