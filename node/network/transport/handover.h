#pragma once

// Inside this module only: moves connections from CURVE to sealed frames.
//
// The user of a transport sees one connection with one order. Below it are up to two carriers: the
// first with CURVE, and a second for sealed frames. The second may never open, and a firewall may
// take seconds to show that. So frames use the first carrier until both ends have proven the
// second. Each end then says `moved` as its last message on the first, which joins the two orders.
//
// A connection ends with the carrier from which it receives. If the other one ends earlier, frames
// may still be on their way, and the peer will close the rest.
//
// Source    docs/internals/protocol.md

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "node/network/transport/sealed_frames.h"
#include "node/network/transport/transport.h"

namespace starling::transport {

// The other end of a connection, with the key that it has proven; empty without encryption. On a
// second carrier, the key is its ticket.
struct Remote {
  std::string address, public_key;
};

// The sockets below a Handover. The bytes that they deliver belong to nobody else, and may change.
class Carriers {
 public:
  virtual ~Carriers() = default;
  virtual Instant now() const = 0;
  virtual bool send(ConnectionId carrier, std::span<const std::byte> head,
                    const SharedBytes* payload) = 0;
  virtual void close(ConnectionId carrier) = 0;
  virtual void trust(ConnectionId carrier) = 0;
  virtual Remote remote(ConnectionId carrier) const = 0;
  virtual Traffic traffic(ConnectionId carrier) const = 0;
  virtual bool is_dialed(ConnectionId carrier) const = 0;
  virtual bool is_second(ConnectionId carrier) const = 0;
  // The TCP port of the listener, as this end sees it. 0: through a hub or a proxy, or no TCP.
  virtual std::uint16_t port_of(ConnectionId first) const = 0;
  // Admits one carrier with this ticket at the address of `first`. Returns the port; 0: none.
  virtual std::uint16_t expect_second(ConnectionId first, const std::string& ticket) = 0;
  virtual void withdraw(const std::string& ticket) = 0;
  virtual ConnectionId dial_second(ConnectionId first, std::uint16_t port,
                                   const std::string& ticket) = 0;
};

// Why a connection stays on CURVE.
enum class Stay : std::uint8_t { short_frames, indirect, forwarded, no_cipher, no_port, blocked };

// A message of the move, on the first carrier:
//
//   0 "STLSEAL1" | 8 kind u8 | 9 cipher u8 | 10 reason u8 | 11 zero u8 | 12 port u16 | 14 random
struct HandoverMessage {
  enum class Kind : std::uint8_t { ask, offer, stay, moved };
  Kind kind = Kind::ask;
  Cipher cipher = Cipher::none;
  Stay reason = Stay::short_frames;
  std::uint16_t port = 0;
  SealKey random{};

  std::vector<std::byte> encode() const;
  // Nothing: these bytes are no such message.
  static std::optional<HandoverMessage> decode(std::span<const std::byte> bytes);
};

// Has the calls of Transport for all connections, and passes on those of connections that it does
// not watch. A connection keeps the id of its first carrier.
//
// Threads   as Transport.
class Handover final : public TransportEvents {
 public:
  struct Options {
    std::optional<Cipher> cipher = {};  // nothing: best_cipher()
    std::size_t helpers = 0;            // threads for the records of long frames
    std::size_t most_early = 0;         // frames that overtake `moved`, or wait for their seal
    Instant limit{0};                   // for a second carrier to open and answer
    std::function<void()> wake = {};    // asks for a poll, from any thread
  };
  // A sealed frame is a copy. So further frames wait while a carrier still holds this many bytes.
  static constexpr std::size_t kMostSealedBytes = 2 << 20;
  static constexpr std::size_t kLongFrameBytes = 16 << 10;  // such a frame begins the move

  Handover(Carriers& carriers, const Options& options);
  ~Handover() override;
  void stop_waking();  // the carriers may keep frames for longer than Options::wake lives

  // This connection has CURVE and a session, so it may move.
  void watch(ConnectionId id);
  // With long frames, the connections that are watched from now on move at once.
  void expect_frames_of(std::size_t bytes) { expected_bytes_ = bytes; }
  bool send(ConnectionId id, std::span<const std::byte> head, const SharedBytes* payload);
  void close(ConnectionId id);
  // Ends the watched connections whose key is not allowed. The next poll reports them.
  void end_unless(const std::function<bool(const std::string&)>& allowed, const Closure& closure);
  Remote remote(ConnectionId id) const;
  Traffic traffic(ConnectionId id) const;
  Protection protection(ConnectionId id) const;
  std::uint64_t num_bad_frames() const { return num_bad_frames_; }

  // The events of the carriers go to this user from now on. Returns whether there was one already.
  bool begin_poll(TransportEvents& user);
  void received(ConnectionId carrier, ReceivedBytes head, ReceivedBytes payload) override;
  void opened(ConnectionId carrier) override;
  void closed(ConnectionId carrier, const Closure& closure) override;

 private:
  struct Connection;
  struct Waker;
  // A copy, because the user may close the connection in a callback.
  std::shared_ptr<Connection> find(ConnectionId carrier) const;
  void tell(const Connection& c, const HandoverMessage& message);
  void notice_length(Connection& c, std::size_t bytes);
  bool on_message(Connection& c, const HandoverMessage& message);
  void on_ask(Connection& c, const HandoverMessage& ask);
  void on_offer(Connection& c, const HandoverMessage& offer);
  void on_moved(Connection& c);
  void make_keys(Connection& c, const SealKey& of_dialer, const SealKey& of_listener);
  std::shared_ptr<Connection> adopt(ConnectionId second);
  void on_sealed(Connection& c, const ReceivedBytes& head, ReceivedBytes payload);
  bool send_sealed(Connection& c, std::span<const std::byte> head, const SharedBytes* payload);
  bool seal(Connection& c, std::span<const std::byte> head, const SharedBytes& payload);
  bool seal_waiting(Connection& c);
  void stay(Connection& c, Stay reason, bool tells = true);
  void drop_second(Connection& c);
  void end(const Connection& c, const Closure& closure);

  Carriers& carriers_;
  const Options options_;
  const std::shared_ptr<Waker> waker_;
  ThreadPool pool_;
  TransportEvents* user_ = nullptr;
  std::unordered_map<ConnectionId, std::shared_ptr<Connection>> by_carrier_;
  std::vector<std::pair<ConnectionId, Closure>> unreported_;
  std::vector<std::byte> sealed_head_;
  std::size_t expected_bytes_ = 0;
  std::uint64_t num_bad_frames_ = 0;
};

}  // namespace starling::transport
