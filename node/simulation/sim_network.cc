#include "node/simulation/sim_network.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <utility>

#include "node/simulation/fiber.h"

namespace starling::simulation {

Instant LinkModel::draw(RandomStream& stream, bool& lost) const {
  constexpr double kShape = 1.5, kMost = 200;  // of the Pareto distribution
  const double u = stream.uniform();
  double extra = jitter_s;
  if (jitter == Jitter::uniform) extra *= 2 * u;
  if (jitter == Jitter::exponential) extra *= -std::log1p(-u);
  if (jitter == Jitter::heavy)  // mean 1: scale (shape - 1) / shape
    extra *= std::min(std::pow(1 - u, -1 / kShape) * (kShape - 1) / kShape, kMost);
  double waited = 0, timeout = retransmit_s;
  bool again = stream.uniform() < (lost ? burst : loss);
  lost = again;
  for (; again && waited < retransmit_max_s; again = stream.uniform() < std::max(loss, burst)) {
    waited += timeout;
    timeout *= 2;
  }
  return seconds_of(delay_s + extra + std::min(waited, retransmit_max_s));
}

namespace {
constexpr std::string_view kScheme = "sim://";
constexpr const char* kOtherKey = "the handshake has failed";
constexpr const char* kNoAnswer = "no connection in time";
constexpr Instant kUntilNextHeartbeat = std::chrono::milliseconds(200);
constexpr Instant kConnectTimeout = std::chrono::seconds(3);
constexpr std::size_t kPacketBytes = 1500;  // such a frame does not wait for other connections
}  // namespace

SimNetwork::SimNetwork(EventQueue& events, const LinkModel& model, std::uint64_t seed, NodeId nodes,
                       Trace& trace, FrameCounter& counter)
    : events_(events), model_(model), seed_(seed), trace_(trace), counter_(counter), hosts_(nodes) {
  if (model.table) lines_.emplace(*model.table);
}

std::string SimNetwork::endpoint(NodeId node) {
  return std::string(kScheme) + std::to_string(node);
}

// A host that has its power back answers the next heartbeat of an old connection with a reset.
void SimNetwork::attach(NodeId node, SimTransport& transport) {
  hosts_[node].transport = &transport;
  if (!std::exchange(hosts_[node].unreachable, false)) return;
  for (const Shared& c : connections_of(node)) {
    const int own = c->host[0] == node ? 0 : 1;
    if (!c->silent || c->end[1 - own] != End::open) continue;
    events_.at(events_.now() + kUntilNextHeartbeat, [this, c, own] {
      put(c, own, {Item::Kind::end, {}, {}, {}, {}, "connection reset"});
    });
  }
}

void SimNetwork::detach(NodeId node, bool silent) {
  hosts_[node].transport = nullptr;
  hosts_[node].unreachable = silent;
  for (const Shared& c : connections_of(node))
    for (int end : {0, 1})
      if (c->host[end] == node) {
        c->silent = c->silent || silent;
        hang_up(c, end, "connection closed");
      }
}

ConnectionId SimNetwork::dial(NodeId from, const std::string& endpoint) {
  NodeId to = 0;
  std::from_chars(endpoint.data() + kScheme.size(), endpoint.data() + endpoint.size(), to);
  const auto c = std::make_shared<Connection>();
  c->number = next_++;
  c->host[0] = from;
  c->host[1] = to;
  for (int end : {0, 1}) c->pipes.emplace_back(seed_, id_of(*c, end));
  connections_[c->number] = c;
  put(c, 0, {Item::Kind::dial, {}, {}, {}, {}, {}});
  return id_of(*c, 0);
}

std::pair<SimNetwork::Shared, int> SimNetwork::find(ConnectionId id) const {
  const auto found = connections_.find(id / 2);
  return {found == connections_.end() ? nullptr : found->second, static_cast<int>(id % 2)};
}

std::vector<SimNetwork::Shared> SimNetwork::connections_of(NodeId host) const {
  std::vector<Shared> found;
  for (const auto& [number, c] : connections_)
    if (c->host[0] == host || c->host[1] == host) found.push_back(c);
  std::ranges::sort(found, {}, &Connection::number);
  return found;
}

void SimNetwork::close(ConnectionId connection) {
  const auto [c, end] = find(connection);
  if (c) hang_up(c, end, "connection closed");
}

// Closes one end: frames that have not left are lost, then the other end is informed.
void SimNetwork::hang_up(const Shared& c, int end, const std::string& reason) {
  if (std::exchange(c->end[end], End::closed) == End::closed) return;
  drop_unsent(c->pipes[static_cast<std::size_t>(end)]);
  if (!c->silent && c->end[1 - end] != End::closed)
    put(c, end, {Item::Kind::end, {}, {}, {}, {}, reason});
  if (c->end[1 - end] == End::closed) connections_.erase(c->number);
}

void SimNetwork::drop_unsent(Pipe& pipe) {
  // Keep the first frame, because an event is scheduled for its arrival.
  while (pipe.items.size() > 1 && pipe.items.back().leaves > events_.now()) {
    pipe.last = pipe.items[pipe.items.size() - 2].arrives;
    pipe.items.pop_back();
  }
  pipe.free = std::min(pipe.free, events_.now());
}

bool SimNetwork::send(ConnectionId connection, std::span<const std::byte> head,
                      const SharedBytes* payload) {
  const auto [c, end] = find(connection);
  if (!c || c->end[end] != End::open) return false;
  counter_.sent(c->host[end], c->host[1 - end], head);
  Item item;
  item.head.assign(head.begin(), head.end());
  if (payload) item.payload = *payload;
  put(c, end, std::move(item));
  return true;
}

std::uint64_t SimNetwork::bytes_received(ConnectionId connection) const {
  const auto [c, end] = find(connection);
  if (!c) return 0;
  const Pipe& pipe = c->pipes[static_cast<std::size_t>(1 - end)];
  if (pipe.items.empty()) return pipe.delivered_bytes;
  const Item& next = pipe.items.front();
  const double left_s = std::chrono::duration<double>(next.arrives - events_.now()).count();
  const auto bytes = static_cast<double>(next.bytes());
  const double rate =
      model_.table ? bytes / std::chrono::duration<double>(next.arrives - next.leaves).count()
                   : model_.bandwidth;
  return pipe.delivered_bytes +
         (bytes > 0 ? static_cast<std::uint64_t>(std::clamp(bytes - left_s * rate, 0.0, bytes))
                    : 0);
}

Instant SimNetwork::draw_delay(Connection& c, int from) const {
  Pipe& pipe = c.pipes[static_cast<std::size_t>(from)];
  Instant normal = model_.draw(pipe.stream, pipe.lost);
  if (model_.table)
    normal += seconds_of(model_.table->latency_of(c.host[from], c.host[1 - from])) -
              seconds_of(model_.delay_s);
  const auto slow = model_.slow.find(std::minmax({c.host[0], c.host[1]}));
  if (slow == model_.slow.end()) return normal;
  return Instant(static_cast<std::int64_t>(static_cast<double>(normal.count()) * slow->second));
}

void SimNetwork::put(const Shared& c, int from, Item item) {
  Pipe& pipe = c->pipes[static_cast<std::size_t>(from)];
  item.leaves = std::max(events_.now(), pipe.free);
  const auto bytes = static_cast<double>(item.bytes());
  const double rate = model_.table ? model_.table->bandwidth_of(c->host[from], c->host[1 - from])
                                   : model_.bandwidth;
  const Instant sending = bytes > 0 ? seconds_of(bytes / rate) : Instant(0);
  pipe.free = item.leaves + sending;
  if (lines_ && bytes > 0) {
    const double now_s = std::chrono::duration<double>(events_.now()).count();
    const Instant carried =
        seconds_of(lines_->carry(c->host[from], c->host[1 - from], bytes, now_s));
    if (item.bytes() > kPacketBytes) pipe.free = std::max(pipe.free, carried);
  }
  item.arrives = std::max(pipe.last, pipe.free + draw_delay(*c, from));
  pipe.last = item.arrives;
  pipe.items.push_back(std::move(item));
  counts_.most_queued = std::max(counts_.most_queued, pipe.items.size());
  if (pipe.items.size() == 1) schedule(c, from);
}

void SimNetwork::schedule(const Shared& c, int from) {
  events_.at(c->pipes[static_cast<std::size_t>(from)].items.front().arrives,
             [this, c, from] { arrive(c, from); });
}

void SimNetwork::arrive(const Shared& c, int from) {
  Pipe& pipe = c->pipes[static_cast<std::size_t>(from)];
  // The frame was lost with its connection, or a later event delivers it.
  if (pipe.items.empty() || pipe.items.front().arrives > events_.now()) return;
  const auto blocked = blocked_.find({c->host[from], c->host[1 - from]});
  if (blocked != blocked_.end() && blocked->second > events_.now()) {
    pipe.items.front().arrives = blocked->second + draw_delay(*c, from);
    return schedule(c, from);
  }
  Item item = std::move(pipe.items.front());
  pipe.items.pop_front();
  pipe.delivered_bytes += item.bytes();
  if (!pipe.items.empty()) schedule(c, from);
  deliver(c, from, std::move(item));
}

void SimNetwork::deliver(const Shared& c, int from, Item item) {
  const int to = 1 - from;
  if (item.kind == Item::Kind::dial) return accept(c);
  if (c->end[to] == End::closed) return;
  if (item.kind == Item::Kind::end) return notify_closed(c, to, item.reason);
  if (item.kind == Item::Kind::frame) return deliver_frame(c, to, std::move(item));
  c->end[to] = End::open;
  trace_.record(events_.now(), "opened", c->host[to], c->host[from]);
  hosts_[c->host[to]].transport->arrived(
      {SimTransport::Arrival::Kind::opened, id_of(*c, to), nullptr, nullptr, {}});
}

void SimNetwork::accept(const Shared& c) {
  Host& host = hosts_[c->host[1]];
  if (c->end[0] == End::closed) return;
  if (c->end[1] == End::closed || host.unreachable || host.firewalled ||
      (model_.table && !model_.table->connects(c->host[0], c->host[1])))
    return events_.at(events_.now() + kConnectTimeout,
                      [this, c] { notify_closed(c, 0, kNoAnswer); });
  if (!host.transport || host.refuses_until > events_.now()) {
    c->end[1] = End::closed;
    return put(c, 1, {Item::Kind::end, {}, {}, {}, {}, "connection refused"});
  }
  if (host.transport->frozen_until() > events_.now()) {  // accepts when it runs again
    events_.at(host.transport->frozen_until(), [this, c] { accept(c); });
    return;
  }
  if (host.key != hosts_[c->host[0]].key) {
    c->end[1] = End::closed;
    return put(c, 1, {Item::Kind::end, {}, {}, {}, {}, kOtherKey});
  }
  c->end[1] = End::open;
  put(c, 1, {Item::Kind::opened, {}, {}, {}, {}, {}});
}

void SimNetwork::notify_closed(const Shared& c, int end, const std::string& reason) {
  const End before = std::exchange(c->end[end], End::closed);
  if (before == End::closed) return;
  c->pipes[static_cast<std::size_t>(end)].items.clear();
  trace_.record(events_.now(), "closed: " + reason, c->host[end], c->host[1 - end]);
  SimTransport* const transport = hosts_[c->host[end]].transport;
  if (transport && (before == End::open || end == 0))
    transport->arrived(
        {SimTransport::Arrival::Kind::closed, id_of(*c, end), nullptr, nullptr, reason});
  if (c->end[1 - end] == End::closed) connections_.erase(c->number);
}

void SimNetwork::deliver_frame(const Shared& c, int to, Item item) {
  SimTransport::Arrival arrival;
  arrival.connection = id_of(*c, to);
  auto head = std::move(item.head);
  std::vector<std::byte> payload;
  if (item.payload) payload.assign(item.payload->data, item.payload->data + item.payload->size);
  int copies = 1;
  const auto found = damage_.find({c->host[1 - to], c->host[to]});
  if (found != damage_.end() && head.size() + payload.size() > 64) {
    const Damage damage = found->second;
    damage_.erase(found);
    ++(damage == Damage::duplicated ? counts_.duplicated : counts_.damaged);
    auto& part = payload.empty() ? head : payload;
    RandomStream& stream = c->pipes[static_cast<std::size_t>(1 - to)].stream;
    if (damage == Damage::flipped)
      part[stream.below(part.size())] ^= std::byte(1u << stream.below(8));
    if (damage == Damage::truncated) part.resize(stream.below(part.size()));
    if (damage == Damage::duplicated) copies = 2;
    trace_.record(events_.now(), "a damaged frame", c->host[to], c->host[1 - to]);
  }
  if (const auto lie = lies_.find({c->host[1 - to], c->host[to]}); lie != lies_.end())
    if (auto forged = forge(head, static_cast<NodeId>(hosts_.size()),
                            c->pipes[static_cast<std::size_t>(1 - to)].stream)) {
      head = std::move(*forged);
      lies_.erase(lie);
    }
  if (counts_.damaged == 0) counter_.arrived(c->host[1 - to], c->host[to], head);
  counts_.bytes += head.size() + payload.size();
  const auto shared = [](std::vector<std::byte> bytes) {
    return std::make_shared<const std::vector<std::byte>>(std::move(bytes));
  };
  arrival.head = shared(std::move(head));
  if (!payload.empty()) arrival.payload = shared(std::move(payload));
  trace_.record(events_.now(), "frame", c->host[to], c->host[1 - to], *arrival.head);
  for (; copies > 0; --copies) {
    ++counts_.frames;
    hosts_[c->host[to]].transport->arrived(arrival);
  }
}

// --- faults

void SimNetwork::reset(NodeId a, NodeId b) {
  for (const Shared& c : connections_of(a)) {
    if (std::minmax(c->host[0], c->host[1]) != std::minmax(a, b)) continue;
    ++counts_.resets;
    for (int end : {0, 1}) c->pipes[static_cast<std::size_t>(end)].items.clear();
    for (int end : {0, 1}) notify_closed(c, end, "connection reset");
  }
}

void SimNetwork::close_silently(NodeId a, NodeId b) {
  for (const Shared& c : connections_of(a)) {
    if (std::minmax(c->host[0], c->host[1]) != std::minmax(a, b)) continue;
    ++counts_.resets;
    c->silent = true;
    notify_closed(c, c->host[0] == a ? 0 : 1, "connection reset");
  }
}

void SimNetwork::block(NodeId from, NodeId to, Instant until) {
  Instant& now = blocked_[{from, to}];
  now = std::max(now, until);
}

void SimNetwork::refuse(NodeId to, Instant until) {
  hosts_[to].refuses_until = std::max(hosts_[to].refuses_until, until);
}

void SimNetwork::damage(NodeId from, NodeId to, Damage damage) { damage_[{from, to}] = damage; }

void SimNetwork::lie(NodeId from) {
  for (NodeId to = 0; to < hosts_.size(); ++to) lies_.insert({from, to});
}

// --- the transport of one node

SimTransport::SimTransport(Options options, EventQueue& events, SimNetwork& network,
                           std::function<void()> resume)
    : options_(options), events_(events), network_(network), resume_(std::move(resume)) {
  network_.attach(options_.self, *this);
}

ConnectionId SimTransport::dial(const std::string& endpoint) {
  return network_.dial(options_.self, endpoint);
}

void SimTransport::close(ConnectionId connection) {
  std::erase_if(inbox_, [&](const Arrival& a) { return a.connection == connection; });
  if (!killed_) network_.close(connection);  // after a power cut, no destructor would run
}

bool SimTransport::send(ConnectionId connection, std::span<const std::byte> head,
                        const SharedBytes* payload) {
  return !killed_ && network_.send(connection, head, payload);
}

void SimTransport::poll(Instant timeout, TransportEvents& events) {
  if (killed_) throw NodeKilled{};
  const Instant least = events_.now() + options_.pace;
  const Instant deadline = events_.now() + options_.clock.true_span(timeout);
  waiting_ = true;
  plan(woken_ || !inbox_.empty() ? least : std::max(deadline, least));
  Fiber::suspend();
  waiting_ = woken_ = false;
  if (killed_) throw NodeKilled{};
  if (std::exchange(slept_, false)) return;
  // Callbacks may close connections, which removes their arrivals from the inbox.
  for (std::size_t left = inbox_.size(); left > 0 && !inbox_.empty(); --left) {
    const Arrival arrival = std::move(inbox_.front());
    inbox_.pop_front();
    if (arrival.kind == Arrival::Kind::opened) events.opened(arrival.connection);
    const auto code = arrival.reason == kOtherKey ? Closure::Code::handshake : Closure::Code::other;
    if (arrival.kind == Arrival::Kind::closed)
      events.closed(arrival.connection, {arrival.reason, code, arrival.reason == kNoAnswer});
    if (arrival.kind != Arrival::Kind::frame) continue;
    const auto bytes = [](const auto& part) {
      return part ? ReceivedBytes(part->data(), part->size(), part) : ReceivedBytes();
    };
    events.received(arrival.connection, bytes(arrival.head), bytes(arrival.payload));
  }
}

void SimTransport::wake() {
  woken_ = true;
  if (waiting_ && planned_ > events_.now() + options_.pace) plan(events_.now() + options_.pace);
}

void SimTransport::wake_after(Instant span) {
  events_.at(events_.now() + options_.clock.true_span(span), [this, alive = std::weak_ptr(plan_)] {
    if (alive.lock()) wake();
  });
}

void SimTransport::arrived(Arrival arrival) {
  inbox_.push_back(std::move(arrival));
  if (waiting_ && planned_ > events_.now() + options_.pace) plan(events_.now() + options_.pace);
}

void SimTransport::plan(Instant when) {
  planned_ = when;
  events_.at(when, [this, alive = std::weak_ptr(plan_), number = ++*plan_] {
    const auto current = alive.lock();
    if (current && *current == number) run_planned();
  });
}

void SimTransport::run_planned() {
  if (frozen_until_ > events_.now()) {
    slept_ = true;
    return plan(frozen_until_);
  }
  resume_();
}

void SimTransport::kill() {
  killed_ = true;
  ++*plan_;
  if (waiting_) resume_();
}

void SimTransport::freeze(Instant until) { frozen_until_ = std::max(frozen_until_, until); }

}  // namespace starling::simulation
