// A contact may last seconds, and ends without a word. So nothing here depends on its end.
//
//   Dial    A node calls each neighbor that it has not heard for a moment. An old connection may
//           come back to life, so it stays for a while beside the new one.
//   Greet   Both ends compare their settings and columns.
//   Offer   Each end tells the stamps of its entries, and later those that change.
//   Fetch   Each end asks for the newer entries, piece by piece. It keeps the pieces of a broken
//           transfer, and the next node with the same entry brings the rest.
//
// Source: Demers et al. 1987, anti-entropy.
#include "node/contacts/table_exchange.h"

#include <cstring>

#include "node/cluster/messages.h"
#include "node/transport/curve.h"
#include "topology/link_table.h"

namespace starling::contacts {
namespace {

constexpr Instant kBeat = std::chrono::milliseconds(500);
constexpr std::size_t kPieceBytes = 32 << 10, kWindowBytes = 1 << 20, kMostOffers = 2048;
constexpr const char* kOfFiles =
    "; all files need the same columns in the same order, and the same classes and levels; see "
    "shared.objective.columns, classes and features";

}  // namespace

// All frames have the type PROBE, and this in `stream`. A request and its piece name the entry by
// `chunk` and `view`, and the first byte by `position`.
enum class TableExchange::Kind : std::uint32_t { check, greeting = 16, offers, request, piece };

TableExchange::TableExchange(const Options& options, Table& table, Transport& transport)
    : options_(options), table_(table), transport_(transport) {
  for (const NodeId neighbor : options.neighbors) peers_[neighbor];
}

void TableExchange::poll(Instant longest_wait) {
  const auto serve = [this](bool beats) {
    for (auto& [connection, contact] : contacts_) {
      if (contact.offers.empty()) continue;
      tell(connection, contact, beats);
      if (is_live(contact)) fetch(connection, contact);
    }
  };
  const bool beats = transport_.now() >= next_beat_;
  if (beats) beat();
  serve(beats);
  transport_.poll(std::clamp(next_beat_ - transport_.now(), Instant(0), longest_wait), *this);
  serve(false);
}

bool TableExchange::is_live(const Contact& contact) const {
  return transport_.now() < contact.heard_at + kRedial;
}

bool TableExchange::is_fetching() const {
  return std::ranges::any_of(downloads_, [](const auto& one) { return one.second.source != 0; });
}

bool TableExchange::has_told_all() const {
  for (const auto& [connection, contact] : contacts_)
    for (TableSlot slot = 0; slot < contact.offers.size() && is_live(contact); ++slot)
      if (contact.offers[slot].stamp < table_.stamp(slot)) return false;
  return true;
}

std::map<NodeId, ConnectionId> TableExchange::contacts() const {
  std::map<NodeId, ConnectionId> live;
  for (const auto& [connection, contact] : contacts_)
    if (!contact.offers.empty() && is_live(contact)) live[contact.peer] = connection;
  return live;
}

std::string TableExchange::refusal_of(NodeId node) const {
  return peers_.contains(node) ? peers_.at(node).refusal : "";
}

void TableExchange::beat() {
  const Instant now = transport_.now();
  next_beat_ = now + kBeat;
  std::vector<ConnectionId> dead;
  for (auto& [connection, contact] : contacts_) {
    if (!contact.offers.empty()) {  // on a slow line, one piece takes longer than a beat
      const std::uint64_t bytes = transport_.traffic(connection).bytes_received;
      if (std::exchange(contact.bytes_received, bytes) != bytes) contact.heard_at = now;
    }
    if (now > contact.heard_at + kSilence) dead.push_back(connection);
  }
  for (const ConnectionId connection : dead) hang_up(connection);
  for (auto& [slot, download] : downloads_)
    if (download.source && (!is_live(contacts_.at(download.source)) ||
                            now > contacts_.at(download.source).served_at + kSilence))
      download.source = 0;
  dial();
}

void TableExchange::dial() {
  const std::vector<std::string> endpoints = options_.endpoints();
  const auto live = contacts();
  for (auto& [id, peer] : peers_) {
    if (live.contains(id) || transport_.now() < peer.next_call || endpoints[id].empty()) continue;
    peer.next_call = transport_.now() + kRedial - kBeat / 2;
    contacts_[transport_.dial(endpoints[id])] = {id, true, transport_.now()};
  }
}

void TableExchange::hang_up(ConnectionId connection) {
  transport_.close(connection);
  closed(connection, {});
}

void TableExchange::closed(ConnectionId connection, const Closure& closure) {
  const auto contact = contacts_.extract(connection);
  for (auto& [slot, download] : downloads_)
    if (download.source == connection) download.source = 0;
  if (contact && closure.code != Closure::Code::other)
    peers_.at(contact.mapped().peer).refusal = closure.text;
}

void TableExchange::refuse(NodeId id, const std::string& why) {
  Peer& peer = peers_.at(id);
  peer.next_call = transport_.now() + kSilence;
  if (std::exchange(peer.refusal, why) != why)
    options_.warn(latest_refusal_ = "node " + std::to_string(id) + " is refused: " + why);
}

bool TableExchange::send(ConnectionId connection, Kind kind, std::string_view body,
                         const Offer& about) {
  const auto frame = control_frame({.type = FrameType::PROBE,
                                    .view = about.stamp.digest,
                                    .sender = options_.self,
                                    .stream = static_cast<std::uint32_t>(kind),
                                    .chunk = about.slot,
                                    .position = about.bytes},
                                   body);
  bytes_sent_ += frame.size();
  return transport_.send(connection, frame, nullptr);
}

void TableExchange::opened(ConnectionId connection) {
  if (!contacts_.contains(connection)) return;
  contacts_.at(connection).heard_at = transport_.now();
  greet(connection, contacts_.at(connection).peer, false);
}

void TableExchange::greet(ConnectionId connection, NodeId peer, bool is_answer) {
  ProbeBody body;
  body.id = options_.self;
  body.is_answer = is_answer;
  body.shared = options_.values;
  body.filler = proof_of(options_.secret, listed({options_.self, peer}));
  send(connection, Kind::greeting, encode(body), {});
}

// The caller hangs up after a refusal, so that it gets the answer, and can name the difference.
bool TableExchange::on_greeting(ConnectionId connection, std::span<const std::byte> bytes) {
  const auto body = decode_probe(bytes);
  if (!body || !peers_.contains(body->id) ||
      body->filler != proof_of(options_.secret, listed({body->id, options_.self})))
    return false;
  const auto known = contacts_.find(connection);
  if (known == contacts_.end()
          ? body->is_answer || !transport_.authenticated_as(connection, body->id)
          : known->second.peer != body->id)
    return false;
  Contact& contact = contacts_[connection];
  if (!contact.offers.empty()) return true;
  contact.peer = body->id;
  contact.heard_at = transport_.now();
  transport_.trust(connection);
  if (!contact.is_dialed) greet(connection, body->id, true);
  if (const auto refusal = compare_answer(options_.self, options_.values, *body)) {
    const bool names_key = refusal->text.find("shared.") != std::string::npos ||
                           refusal->text.find("public_key") != std::string::npos;
    refuse(body->id,
           refusal->text + (names_key || table_.rules().shape.has_bounds ? "" : kOfFiles));
    return !contact.is_dialed;
  }
  contact.offers.resize(table_.slots());
  contact.told.resize(table_.slots());
  std::vector<ConnectionId> spare;
  for (const auto& [other, one] : contacts_)
    if (contact.is_dialed && one.is_dialed && one.peer == contact.peer && other != connection)
      spare.push_back(other);
  for (const ConnectionId other : spare) hang_up(other);
  return true;
}

// `starling check` asks like this, and a node of another mode answers our greeting like this.
bool TableExchange::on_check(ConnectionId connection, std::span<const std::byte> bytes) {
  const auto body = decode_probe(bytes);
  if (body && !body->is_answer)
    return send(connection, Kind::check,
                encode(answer_to(*body, options_.self, true, options_.shared)), {});
  if (body && contacts_.contains(connection))
    if (const auto refusal = compare_answer(options_.self, options_.shared, *body))
      refuse(contacts_.at(connection).peer, refusal->text);
  return false;
}

void TableExchange::received(ConnectionId connection, ReceivedBytes head, ReceivedBytes payload) {
  const DecodedFrame frame = decode(head.bytes(), payload.bytes());
  const auto understands = [&] {
    if (!frame || verify(frame, head.bytes()) != FrameError::none ||
        frame.header.type != FrameType::PROBE)
      return false;
    const auto kind = static_cast<Kind>(frame.header.stream);
    if (kind == Kind::check) return on_check(connection, frame.payload);
    if (kind == Kind::greeting) return on_greeting(connection, frame.payload);
    const auto found = contacts_.find(connection);
    const Offer about{{0, frame.header.view}, frame.header.chunk, frame.header.position};
    if (found == contacts_.end() || found->second.offers.empty() || about.slot >= table_.slots())
      return false;
    found->second.heard_at = transport_.now();
    const std::string_view body(reinterpret_cast<const char*>(frame.payload.data()),
                                frame.payload.size());
    if (kind == Kind::offers) return on_offers(found->second, body);
    if (kind == Kind::piece) return on_piece(connection, about, body);
    // If the entry has been replaced, the offer of the new one is the answer.
    const SharedEntry& entry = table_.at(about.slot);
    if (entry && entry->stamp.digest == about.stamp.digest && about.bytes < entry->bytes.size())
      send(connection, Kind::piece, std::string_view(entry->bytes).substr(about.bytes, kPieceBytes),
           about);
    return kind == Kind::request;
  };
  if (!understands()) hang_up(connection);
}

void TableExchange::tell(ConnectionId connection, Contact& contact, bool even_nothing) {
  std::vector<Offer> news;
  for (TableSlot slot = 0; slot < table_.slots() && news.size() < kMostOffers; ++slot)
    if (const Stamp stamp = table_.stamp(slot); stamp != contact.told[slot])
      news.push_back({stamp, slot, static_cast<std::uint32_t>(table_.at(slot)->bytes.size())});
  if ((even_nothing || !news.empty()) &&
      send(connection, Kind::offers,
           {reinterpret_cast<const char*>(news.data()), news.size() * sizeof(Offer)}, {}))
    for (const Offer& offer : news) contact.told[offer.slot] = offer.stamp;
}

bool TableExchange::on_offers(Contact& contact, std::string_view body) {
  for (Offer offer; body.size() >= sizeof offer; body.remove_prefix(sizeof offer)) {
    std::memcpy(&offer, body.data(), sizeof offer);
    if (offer.slot >= table_.slots() || offer.bytes == 0 ||
        offer.bytes > table_.most_bytes(offer.slot)) {
      refuse(contact.peer, "it offers a record of a wrong size");
      return false;
    }
    contact.offers[offer.slot] = offer;
  }
  return body.empty();
}

// Our own slots come first: a node without its disk must know its old versions.
void TableExchange::fetch(ConnectionId connection, Contact& contact) {
  std::size_t in_flight = 0;
  for (const auto& [slot, download] : downloads_)
    if (download.source == connection) in_flight += download.asked - download.bytes.size();
  if (in_flight == 0) contact.served_at = transport_.now();
  for (TableSlot k = 0; k < table_.slots(); ++k) {
    const TableSlot slot = (record_slot(options_.self) + k) % table_.slots();
    const Offer& offer = contact.offers[slot];
    if (const auto old = downloads_.find(slot);
        old != downloads_.end() && old->second.offer.stamp <= table_.stamp(slot))
      downloads_.erase(old);
    if (offer.stamp <= table_.stamp(slot)) continue;
    Download& download = downloads_[slot];
    if (download.source != 0 && download.source != connection) continue;
    if (download.offer.stamp != offer.stamp || download.offer.bytes != offer.bytes)
      download = {offer};
    if (std::exchange(download.source, connection) == 0) download.asked = download.bytes.size();
    while (download.asked < offer.bytes && in_flight < kWindowBytes) {
      send(connection, Kind::request, {},
           {offer.stamp, slot, static_cast<std::uint32_t>(download.asked)});
      const std::size_t more = std::min(kPieceBytes, offer.bytes - download.asked);
      download.asked += more;
      in_flight += more;
    }
  }
}

bool TableExchange::on_piece(ConnectionId connection, const Offer& about, std::string_view body) {
  Contact& contact = contacts_.at(connection);
  const auto found = downloads_.find(about.slot);
  if (found == downloads_.end()) return true;
  Download& download = found->second;
  const Offer offer = download.offer;
  if (download.source != connection || offer.stamp.digest != about.stamp.digest ||
      about.bytes != download.bytes.size())
    return true;
  if (body.size() != std::min<std::size_t>(kPieceBytes, offer.bytes - about.bytes)) return false;
  contact.served_at = transport_.now();
  download.bytes.reserve(offer.bytes);
  download.bytes += body;
  download.asked = std::max(download.asked, download.bytes.size());
  if (download.bytes.size() < offer.bytes) return true;
  std::string fault = table_.offer(std::move(downloads_.extract(found).mapped().bytes));
  if (fault.empty() && table_.stamp(offer.slot) < offer.stamp) fault = "it has not offered";
  if (!fault.empty()) refuse(contact.peer, "it has sent a record that " + fault);
  return fault.empty();
}

}  // namespace starling::contacts
