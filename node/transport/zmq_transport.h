#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

#include "node/transport/curve.h"
#include "node/transport/tcp_stream.h"
#include "node/transport/transport.h"

namespace starling::transport {

// An endpoint is invalid, or this host cannot listen on it. One line with the endpoint and the
// cause.
class TransportError : public std::runtime_error {
  using std::runtime_error::runtime_error;
};

// The version of libzmq at run time, for example "4.3.4".
std::string zmq_version();

// Keeps freed memory in the process. libzmq allocates every chunk that it receives. By default, the
// system maps and unmaps each of them, which makes steps with large vectors up to twice as slow.
//
// Errors    false: the C library refused a setting. The program works without it.
bool tune_malloc();

// The host in an endpoint that listens on all addresses: "[::]", or "0.0.0.0" without IPv6.
std::string any_host();

// hub://HOST:PORT/ID: the node waits for its calls at this hub (hub.h). With common keys, each host
// chooses its ID, and each dial of hub://HOST:PORT reaches the next of the other hosts there.
inline bool is_hub_address(std::string_view endpoint) { return endpoint.starts_with("hub://"); }

// An HTTP proxy with the method CONNECT.
struct Proxy {
  HostPort address;
  std::string login;  // USER:PASSWORD; empty: none
  // The login as it is now. If this throws, the latest one still holds.
  std::function<std::string()> read_login = {};
};

struct ZmqOptions {
  // A longer message part closes its connection. The default is header + chunk + 64 KiB.
  std::size_t max_message_bytes = 64 + (256 << 10) + (64 << 10);
  int io_threads = 1;
  // Messages in the queue of one connection and direction. Credit keeps queues far below this.
  int high_water = 4096;
  // A stranger is an accepted connection without a session. If there are too many strangers, the
  // oldest is closed. Each of them is closed after the timeout.
  std::size_t max_strangers = 256;
  std::chrono::milliseconds stranger_timeout{10000};
  std::chrono::milliseconds connect_timeout{3000};
  std::chrono::milliseconds handshake_timeout{8000};  // it takes four round trips
  // ZMTP pings. They only remove accepted connections whose host has vanished.
  std::chrono::milliseconds heartbeat{30000};
  // With common keys: an endpoint or a name that nobody has asked for so long is forgotten.
  std::chrono::milliseconds endpoint_memory{600'000};
  // With keys, every connection is encrypted.
  std::optional<KeyBook> keys;
  // Threads that help to seal and open long frames.
  std::size_t seal_helpers = 0;
  // For every TCP connection that this node dials. It also resolves the names.
  std::optional<Proxy> proxy;
};

inline bool has_common_keys(const ZmqOptions& options) {
  return options.keys && options.keys->is_common;
}

struct ZmqCounters {
  std::uint64_t malformed_messages = 0;  // more than two parts, or a routing id chosen by the peer
  std::uint64_t late_messages = 0;       // for a connection that this node had closed
  std::uint64_t endless_messages = 0;    // connections closed because a message did not end
  std::uint64_t full_queues = 0;         // send() reached high_water
  std::uint64_t crowded_out = 0;         // strangers closed because of max_strangers
  std::uint64_t overdue_strangers = 0;   // strangers closed because of stranger_timeout
  std::uint64_t never_trusted = 0;       // strangers whose connection ended in another way
  std::uint64_t failed_handshakes = 0;   // accepted: not ZeroMQ, or another kind of encryption
  std::uint64_t unknown_keys = 0;        // accepted: a key that the address book does not contain
  std::uint64_t bad_sealed_frames = 0;   // each has ended its connection
  std::uint64_t known_endpoints = 0;     // dialed endpoints and names that take memory now
};

// The transport over ZeroMQ: one ROUTER socket listens, and each dialed connection has a DEALER
// socket. A monitor on each socket turns the connections, which ZeroMQ hides, into events.
//
// Events    A dialed connection is one TCP or ipc connection; it never reconnects by itself. Every
//           dial() leads to opened() or closed() within connect_timeout + handshake_timeout. All
//           frames that arrived before the end of a connection are delivered before closed(). A
//           connection that this node closes has no closed().
// Copies    Heads and payloads below 8 KiB are copied. Larger payloads stay where libzmq put them.
// Strangers Their number, their time, and the size and number of their messages are limited.
// Keys      A connection is accepted only if it proves a key of the address book. A dialed node
//           receives nothing before it proves its key. With common keys, any endpoint may be
//           dialed, and a host with another token gives Closure::Code::handshake.
// Ciphers   With keys, a connection begins with CURVE. After trust(), its first long frame moves it
//           to sealed frames, if a second port of the listener is reachable (handover.h).
// Addresses dial() takes one endpoint, or several of one node separated by spaces. Each failed dial
//           switches to the next endpoint, and then to the next key of the node. A name stands
//           for all its addresses; dials fail until its first lookup has ended (name_cache.h).
// Threads   One at a time; any thread may call wake(). libzmq releases payloads on its own thread.
// Errors    TransportError from the constructor, listen_also() and dial().
class ZmqTransport final : public Transport {
 public:
  // listen: "tcp://HOST:PORT", "ipc://PATH", the address of a hub, or empty to dial only. HOST is
  // an address, a name or "*"; PORT is a number or "*" for any free port. See listen_on() for
  // names.
  explicit ZmqTransport(const std::string& listen, const ZmqOptions& options = {});
  ~ZmqTransport() override;

  // The address and port in use; empty if this transport does not listen.
  const std::string& bound_endpoint() const;
  // Why it listens on all addresses although the configuration names a host; else empty.
  const std::string& listen_note() const;
  // Listens on this endpoint, too. Existing connections and bound_endpoint() stay.
  void listen_also(const std::string& endpoint);
  // If these are long, a connection moves to sealed frames as soon as it has trust(). On a slow
  // line, TCP connections that begin during a transfer share the line badly for a while.
  void expect_frames_of(std::size_t bytes);
  // Where it listens for sealed frames so far.
  std::vector<std::string> second_endpoints() const;
  ZmqCounters counters() const;

  Instant now() const override;
  ConnectionId dial(const std::string& endpoint) override;
  // Looks a name up again every few seconds. A hub and a proxy resolve their names themselves.
  std::vector<std::string> addresses_of(const std::string& endpoint) override;
  void close(ConnectionId connection) override;
  bool authenticated_as(ConnectionId connection, std::uint32_t node) const override;
  std::string describe(ConnectionId connection) const override;
  Traffic traffic(ConnectionId connection) const override;
  Protection protection(ConnectionId connection) const override;
  DropCounts drops() const override {
    DropCounts all;
    const ZmqCounters counted = counters();
    const auto add = [&](const char* reason, std::uint64_t times) {
      if (times > 0) all[reason] += times;
    };
    add("a connection refused: unknown key", counted.unknown_keys);
    add("a connection ended: no handshake", counted.failed_handshakes);
    add("a connection ended: no session in time", counted.overdue_strangers);
    add("a connection ended: it never had a session", counted.never_trusted);
    add("a connection ended: too many strangers", counted.crowded_out);
    add("a connection ended: an endless message", counted.endless_messages);
    add("a connection ended: a bad sealed frame", counted.bad_sealed_frames);
    add("a malformed message", counted.malformed_messages);
    add("a frame not sent: full queue", counted.full_queues);
    return all;
  }
  void trust(ConnectionId connection) override;
  // The key pair of this node stays the same.
  void use_keys(const KeyBook& book) override;
  // Also returns false before opened().
  bool send(ConnectionId connection, std::span<const std::byte> head,
            const SharedBytes* payload) override;
  void poll(Instant timeout, TransportEvents& events) override;
  void wake() override;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace starling::transport
