// A session begins with HELLO, and WELCOME or REFUSE. PROBE needs no session.

#include <xxhash.h>

#include <algorithm>
#include <chrono>

#include "node/cluster/network.h"
#include "node/config/book.h"
#include "topology/text.h"

namespace starling::cluster {

namespace {

constexpr Instant kAfterRefusal = std::chrono::milliseconds(500);
constexpr int kMostProbes = 200;  // per second

Refusal mismatch(const std::string& what) {
  return {"configurations differ: " + what, ReasonCode::mismatch};
}

bool is_public_key(const std::string& key) {
  return key.starts_with("node.") && key.ends_with(".public_key");
}

bool same_value(const std::string& key, const std::string& ours, const std::string& theirs) {
  if (ours == theirs) return true;
  if (!is_public_key(key)) return false;
  const auto our_keys = split_words(ours), their_keys = split_words(theirs);
  return std::ranges::find_first_of(our_keys, their_keys) != our_keys.end();
}

// A public key may be read by anybody, and one common key is enough.
std::map<std::string, std::string> hashes_of(std::map<std::string, std::string> shared) {
  for (auto& [key, value] : shared)
    if (!is_public_key(key)) value = proof_of(key, value);
  return shared;
}

std::uint64_t new_nonce(const std::string& instance, std::uint64_t number) {
  return secure_word(instance + " " + std::to_string(number));
}

}  // namespace

std::optional<Refusal> compare_shared(NodeId self, const std::map<std::string, std::string>& ours,
                                      const Greeting& theirs) {
  const auto value = [](const std::map<std::string, std::string>& shared, const std::string& key) {
    const auto found = shared.find(key);
    return found == shared.end() ? std::string("not set") : found->second;
  };
  const auto difference = [&](const std::string& key) {
    return key + " is " + value(ours, key) + " on node " + std::to_string(self) + " and " +
           value(theirs.shared, key) + " on node " + std::to_string(theirs.id);
  };
  const std::string name = "shared.name";
  if (value(ours, name) != value(theirs.shared, name))
    return Refusal{"different clusters: " + difference(name)};
  std::map<std::string, std::string> all = ours;
  all.insert(theirs.shared.begin(), theirs.shared.end());
  for (const auto& [key, ignored] : all) {
    const bool start = key == kStartValue;
    if (start && (!ours.contains(key) || !theirs.shared.contains(key))) continue;
    if (!same_value(key, value(ours, key), value(theirs.shared, key)))
      return mismatch(difference(key) +
                      (start ? "; begin with the same x, for example with the same seed" : ""));
  }
  return std::nullopt;
}

Refusal wrong_key(NodeId self, NodeId claimed) {
  return {"node " + std::to_string(self) + " refuses this key: its address book has another " +
          "public_key for node " + std::to_string(claimed)};
}

ProbeBody answer_to(const ProbeBody& request, NodeId self, bool running,
                    const std::map<std::string, std::string>& shared) {
  return {self, request.number, true, running, wall_clock_s(), running ? hashes_of(shared) : shared,
          {}};
}

std::optional<Refusal> compare_answer(NodeId self, const std::map<std::string, std::string>& ours,
                                      const ProbeBody& answer) {
  Greeting theirs;
  theirs.id = answer.id;
  theirs.shared = answer.shared;
  if (!answer.running) return compare_shared(self, ours, theirs);
  const auto hashes = hashes_of(ours);
  for (const auto& [key, value] : ours) {
    const auto found = answer.shared.find(key);
    if (key == kStartValue ||
        (found != answer.shared.end() && same_value(key, hashes.at(key), found->second)))
      continue;
    return mismatch(key + " is " + value + " on node " + std::to_string(self) +
                    ", but not on node " + std::to_string(answer.id));
  }
  return std::nullopt;
}

double wall_clock_s() {
  return std::chrono::duration<double>(std::chrono::system_clock::now().time_since_epoch()).count();
}

void Network::opened(ConnectionId connection) {
  Edge* edge = edge_of(connection);
  if (!edge || edge->dialer.attempt() != connection) return;
  edge->dialer.open(transport_.now());
  edge->has_spare_call = edge->session != 0;  // frames of that session may still be unread
  if (!edge->has_spare_call) send_hello(*edge);
}

void Network::send_hello(Edge& edge) {
  edge.nonce = new_nonce(options_.instance, ++num_nonces_);
  Greeting hello = greeting(edge);
  hello.set_up_ms = static_cast<std::uint32_t>(edge.dialer.set_up() / std::chrono::milliseconds(1));
  edge.gauge.begin_session(edge.dialer.set_up());
  prove(hello, options_.secret, edge.link.peer(), 0);
  send_without_session(edge.dialer.attempt(), FrameType::HELLO, encode(hello));
}

Greeting Network::greeting(const Edge& edge) const {
  Greeting g;
  g.id = options_.self;
  g.instance = options_.instance;
  g.nonce = edge.nonce;
  g.window = options_.limits.window;
  g.edge_counter = state_of(edge).counter;
  g.view = expected_view_;
  g.has_model = has_model_;
  // Also over an edge of the graph: the other end may have restarted after a switch, and not know
  // this edge.
  g.is_repair = edge.is_repair || repair_to_ == edge.link.peer();
  g.shared = options_.shared;
  g.expected = edge.link.expected();
  g.knows = edge.peer_instance;
  g.finished_streams = edge.link.finished_here();
  g.job = options_.job;
  g.calls = edge.incarnation;
  if (overlay_) g.slot = state_.slot(options_.self);
  return g;
}

void Network::on_hello(ConnectionId connection, const DecodedFrame& frame) {
  auto hello = decode_greeting(frame.payload);
  if (!hello) return count_drop("an unreadable HELLO");
  const auto refuse = [&](const Refusal& refusal, const char* drop) {
    send_without_session(connection, FrameType::REFUSE, encode(refusal));
    count_drop(drop);
  };
  const auto ignore = [&](const char* drop) {  // the other end will dial again
    count_drop(drop);
    transport_.close(connection);
  };
  if (!transport_.authenticated_as(connection, hello->id))
    return refuse(wrong_key(options_.self, hello->id), "a HELLO with the key of another node");
  if (!is_proven(*hello, options_.secret, options_.self, 0))
    return refuse({"node " + std::to_string(options_.self) +
                   " accepts only nodes that know STARLING_SECRET of this cluster"},
                  "a HELLO without the secret of this cluster");
  if (blocked_.contains(hello->id)) return transport_.close(connection);
  if (overlay_ && !admits_to_slot(connection, *hello)) return;

  Edge* edge = overlay_ ? &edge_to_slot(hello->id) : edge_to(hello->id);
  const NodeId nodes = state_.graph().nodes();
  // In a run, the hosts get new keys one after the other. This must not separate them.
  for (const auto& [key, value] : options_.shared)
    if (has_model_ && hello->has_model && is_public_key(key)) hello->shared[key] = value;
  const auto difference = compare_shared(options_.self, options_.shared, *hello);
  if (const auto refusal =
          difference && difference->is_mismatch() ? compare_books(*hello) : std::nullopt) {
    if (edge) edge->last_error = *refusal;
    return refuse(*refusal, "a HELLO that was refused");
  }
  if (!difference) {
    if (const auto refusal = refusal_of_flapper(hello->id))
      return refuse(*refusal, "a HELLO of a node that is kept out");
    if (!overlay_ && hello->is_repair && hello->id < nodes && hello->id != options_.self) {
      // Only a part that has lost us needs another edge.
      if (view_ != 0 && !state_.required().adjacent(options_.self, hello->id) &&
          state_.view(options_.self).holds(hello->id))
        return ignore("a repair call of a node that is a member");
      edge = &repair_edge_to(hello->id);
    }
    // One end has learned about a switch before the other.
    if (edge ? edge->over : hello->id < nodes)
      return ignore("a HELLO for an edge that this node does not know yet");
  }
  // A neighbor that still needs our last frames does not know yet that this node leaves.
  const bool we_left = done_ && done_->status == kLeft && hello->edge_counter % 2 == 1;
  if (edge && (we_left || (edge->peer_left && edge->peer_instance == hello->instance))) {
    if (we_left) mark_down(*edge, Cause::left);
    return ignore("a HELLO after one end has left");
  }
  std::optional<Admission::Rival> rival;
  if (edge && edge->session && edge->peer_instance != hello->instance)
    rival = edge->admission.judge_rival(hello->instance, edge->detector, transport_.now());
  if (rival == Admission::Rival::undecided)
    return ignore("a HELLO of another process with the same id");
  if (edge && (!edge->admission.admits(transport_.now()) || jumps(*edge, *hello)))
    return ignore("a HELLO of a node that is kept out");
  const bool is_duplicate = rival == Admission::Rival::duplicate;
  if (const auto refusal = difference ? difference : reason_to_refuse(*hello, edge, is_duplicate)) {
    refuse(*refusal, "a HELLO that was refused");
    // Before the first view, no node can say whose configuration is right.
    if (view_ == 0 && edge && refusal->is_mismatch()) on_refusal(*edge, *refusal);
    return;
  }
  // An honest neighbor never repeats a nonce.
  if (edge->session && edge->peer_nonce == hello->nonce) return ignore("a repeated HELLO");
  // If the calls of both ends get through, that of the lower id counts.
  if (options_.self < hello->id &&
      (edge->dialer.is_open() || (edge->session && edge->dialer.we_dial() && !edge->is_doubted)))
    return;

  edge->dialer.leave_to_peer();
  stop_dialing(*edge);
  edge->nonce = new_nonce(options_.instance, ++num_nonces_);
  const bool resumes = edge->peer_instance == hello->instance && state_of(*edge).up() &&
                       hello->edge_counter == state_of(*edge).counter;
  // The edge to a guest stays down until the guest has fetched a model. But if two members begin
  // their first view at different times, their edge stays up.
  const bool is_guest = !resumes && hello->has_model != has_model_;
  const std::uint32_t known = std::max(hello->edge_counter, state_of(*edge).counter);
  const std::uint32_t counter = resumes ? known : is_guest ? known | 1u : (known / 2 + 1) * 2;
  Greeting welcome = greeting(*edge);
  welcome.edge_counter = counter;
  prove(welcome, options_.secret, hello->id, hello->nonce);
  send_without_session(connection, FrameType::WELCOME, encode(welcome));
  edge->gauge.begin_session(std::chrono::milliseconds(hello->set_up_ms));
  begin_session(*edge, connection, *hello, counter, is_guest);
}

// The sites change their books one after the other, and may restart at any time.
std::optional<Refusal> Network::compare_books(const Greeting& hello) {
  const auto number_in = [](const std::map<std::string, std::string>& shared) {
    return shared.contains(kBookNumber) ? shared.at(kBookNumber) : "0";
  };
  if (number_in(options_.shared) != number_in(hello.shared))  // each will read the latest one
    return Refusal{"the cluster is growing", ReasonCode::not_admitted};
  if (!has_model_ && !hello.has_model && !options_.awaits_books) return std::nullopt;
  const Book ours = book_in(options_.shared), theirs = book_in(hello.shared);
  const auto book_of_node = [](NodeId i) {
    return "the address book of node " + std::to_string(i);
  };
  if (hello.id >= state_.graph().nodes())
    return Refusal{"not admitted yet: " + book_of_node(options_.self) + " lacks node " +
                       std::to_string(hello.id) + "; add it there and send SIGHUP",
                   ReasonCode::not_admitted};
  const bool is_behind = theirs.follows(ours);
  if (!is_behind && !ours.follows(theirs)) return std::nullopt;
  update_.has_met_later_book |= is_behind;
  if (!is_behind && std::ranges::binary_search(ours.removed, hello.id))
    return notice_of_removal(hello.id);
  const auto [earlier, later] =
      is_behind ? std::pair(options_.self, hello.id) : std::pair(hello.id, options_.self);
  const std::string text = book_of_node(earlier) + " is older than that of node " +
                           std::to_string(later) +
                           "; add the new or removed nodes to it, and send SIGHUP";
  // A site that only waits for the others to admit a new one must not hold up their run.
  const bool later_one_runs = is_behind ? hello.has_model && hello.view != 0 : view_ != 0;
  const bool outdates = later_one_runs || ours.removed != theirs.removed;
  if (is_behind && outdates) later_books_[hello.id] = {text, ReasonCode::outdated};
  if (is_behind) return Refusal{"not admitted yet: " + text, ReasonCode::not_admitted};
  return Refusal{"the cluster has changed: " + text,
                 outdates ? ReasonCode::outdated : ReasonCode::has_grown};
}

bool Network::jumps(const Edge& edge, const Greeting& greeting) const {
  const std::uint32_t known = state_of(edge).counter;
  return greeting.edge_counter > known && greeting.edge_counter - known > kMaxChanges;
}

void Network::on_welcome(Edge& edge, const DecodedFrame& frame) {
  const auto welcome = decode_greeting(frame.payload);
  if (!welcome || welcome->id != edge.link.peer() ||
      !is_proven(*welcome, options_.secret, options_.self, edge.nonce) || jumps(edge, *welcome)) {
    count_drop("an unreadable WELCOME");
    return transport_.close(edge.dialer.attempt());
  }
  if (overlay_) --edge.num_calls;  // this address was right
  const bool is_guest = welcome->edge_counter % 2 == 1;
  begin_session(edge, edge.dialer.succeed(), *welcome, welcome->edge_counter, is_guest);
  if (is_guest && welcome->has_model == has_model_) drop_session(edge, "reconnecting with a model");
}

// Both ends call this with the same nonces and the same counter, so they compute the same session.
void Network::begin_session(Edge& edge, ConnectionId connection, const Greeting& peer,
                            std::uint32_t counter, bool is_guest) {
  if (edge.connection && edge.connection != connection) {
    by_connection_.erase(edge.connection);
    transport_.close(edge.connection);
  }
  by_connection_[connection] = &edge;
  edge.connection = connection;
  transport_.trust(connection);
  const std::uint64_t nonces[] = {std::min(edge.nonce, peer.nonce),
                                  std::max(edge.nonce, peer.nonce)};
  edge.session = static_cast<std::uint32_t>(XXH3_64bits(nonces, sizeof nonces)) | 1u;
  const bool restarted = !edge.peer_instance.empty() && edge.peer_instance != peer.instance;
  const bool has_died = restarted && !edge.peer_left;
  later_books_.erase(peer.id);
  if (edge.peer_instance != peer.instance) {
    update_.audit.push_back("node " + std::to_string(peer.id) +
                            " has connected: " + transport_.describe(connection));
    edge.link.forget_process();
  }
  edge.link.resume_process(peer, peer.knows == options_.instance);
  edge.peer_instance = peer.instance;
  edge.peer_nonce = peer.nonce;
  edge.link.set_peer_window(peer.window);
  edge.link.begin_session();
  edge.dialer.reset_backoff();
  edge.detector.begin_session(transport_.now());
  edge.is_doubted = false;
  EdgeState state = state_of(edge);
  const bool changes = counter > state.counter;
  if (changes) {
    state.counter = counter;
    state.cause = restarted ? Cause::restarted : Cause::none;
    state.reason = {};
    state_.merge_edge(state_.edge_index(options_.self, edge.link.peer()), state);
    broadcast_state();
  }
  edge.is_guest = is_guest;
  edge.peer_has_model = peer.has_model;
  edge.refusal.reset();
  if (restarted) edge.done.reset();
  edge.peer_left = false;
  // Positions of another view mean nothing here.
  if (!is_guest && peer.view == expected_view_) edge.link.resume(peer);
  edge.state_due = true;
  edge.known_version = 0;
  edge.told = {};
  edge.news_due_at = Instant(0);
  edge.start_version = 0;
  edge.spared = !has_model_ && counter == 2 && !edge.is_repair && !in_start_tree(peer.id);
  edge.done_sent = false;
  edge.parts_acknowledged.reset();
  ping(edge);
  if (changes && view_ != 0) count_change(edge, Admission::Change::session);
  // A process that is back within the grace may never be missing in a view.
  if (has_died && !edge.is_loss_counted) count_loss(peer.id);
  edge.is_loss_counted = false;
  if (edge.session && !is_guest) flapping_.note_present(peer.id, transport_.now());
}

// One neighbor cannot end this node: it may lie, or have the wrong configuration itself.
void Network::on_refusal(Edge& edge, const Refusal& refusal) {
  if (overlay_) {  // the door decides what follows
    has_lost_slot_ |= refusal.code == ReasonCode::lost_slot;
    return edge.dialer.redial_at(transport_.now() + kAfterRefusal);
  }
  if (edge.refusal != refusal)
    note("no session with node " + std::to_string(edge.link.peer()) + ": " + refusal.text);
  edge.refusal = edge.last_error = refusal;
  edge.dialer.redial_at(transport_.now() + kAfterRefusal);
  if (refusal.is_mismatch()) explain(edge, refusal);
  update_.has_met_later_book |= refusal.names_later_book();
  update_.must_wait |= refusal.code == ReasonCode::flaps;
  if (refusal.code == ReasonCode::outdated) later_books_[edge.link.peer()] = refusal;
  const auto refused = std::count_if(edges_.begin(), edges_.end(), [](const auto& other) {
    return other->refusal && !other->refusal->is_temporary();
  });
  if (refused < std::min<std::ptrdiff_t>(2, state_.graph().nodes() - 1)) return;
  update_.refusal = refusal;
  refused_ = !done_;
}

std::optional<Refusal> Network::reason_to_refuse(const Greeting& hello, const Edge* edge,
                                                 bool is_duplicate) const {
  const std::string caller = "node " + std::to_string(hello.id);
  if (!edge)
    return Refusal{caller + " dials node " + std::to_string(options_.self) +
                   ", but the graph has no edge between them"};
  if (is_duplicate)
    return Refusal{caller + " is already running in another process (started twice?)"};
  return std::nullopt;
}

// The connectivity check of another node.
void Network::on_probe(ConnectionId connection, const DecodedFrame& frame) {
  const Instant now = transport_.now();
  if (now - probes_since_ > std::chrono::seconds(1)) {
    probes_since_ = now;
    num_probes_ = 0;
  }
  if (++num_probes_ > kMostProbes) {
    const NodeId sender = frame.header.sender;
    if (drops_["a PROBE beyond the limit"]++ == 0)
      note("too many probes from " +
           (transport_.authenticated_as(connection, sender) ? "node " + std::to_string(sender)
                                                            : "a caller") +
           ": " + transport_.describe(connection));
    return transport_.close(connection);
  }
  const auto request = decode_probe(frame.payload);
  if (!request || request->is_answer) {
    count_drop("an unreadable PROBE");
    return transport_.close(connection);
  }
  if (!transport_.authenticated_as(connection, request->id))
    return send_without_session(connection, FrameType::REFUSE,
                                encode(wrong_key(options_.self, request->id)));
  ProbeBody answer = answer_to(*request, options_.self, true, options_.shared);
  answer.contacts = state_.view(options_.self).members;
  send_without_session(connection, FrameType::PROBE, encode(answer));
}

}  // namespace starling::cluster
