#pragma once

#include <algorithm>
#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "node/cli/error.h"
#include "node/cluster/job_news.h"
#include "node/cluster/link.h"
#include "node/cluster/messages.h"
#include "node/cluster/network/admission.h"
#include "node/cluster/network/dialer.h"
#include "node/cluster/network/failure_detector.h"
#include "node/cluster/network/flapping.h"
#include "node/cluster/network/link_gauge.h"
#include "node/cluster/open/overlay.h"
#include "node/cluster/signatures.h"

namespace starling::cluster {

// Passes a value from any thread to the thread that calls take(). A new value replaces an old one.
template <class Value>
class Mailbox {
 public:
  void post(Value value) {
    const std::lock_guard lock(mutex_);
    value_ = std::move(value);
    full_ = true;
  }
  std::optional<Value> take() {
    if (!full_) return std::nullopt;
    const std::lock_guard lock(mutex_);
    full_ = false;
    return std::exchange(value_, std::nullopt);
  }

 private:
  std::atomic<bool> full_{false};
  std::mutex mutex_;
  std::optional<Value> value_;
};

struct NetworkOptions {
  NodeId self = 0;
  std::string instance;                       // 32 random hex digits, new for each start
  std::map<std::string, std::string> shared;  // [shared] values, compared in the handshake
  std::vector<std::string> endpoints;         // by node id; empty: not known yet
  std::set<NodeId> dial_only;                 // nodes that do not listen
  Link::Limits limits;
  Instant grace{std::chrono::seconds(1)}, grace_max{std::chrono::seconds(30)};
  Instant silence_limit{std::chrono::seconds(5)};  // counts as at least the grace
  Instant beat{std::chrono::milliseconds(200)};    // between two heartbeats
  std::size_t part_bytes = 128 * 1024;             // of x in one frame to a guest
  std::uint64_t seed = 1;                          // of the random part of redial pauses
  std::string secret;  // all nodes of the cluster know it; empty: none is necessary
  // Nothing: the cluster state is not signed.
  std::optional<KeyBook> keys;
  bool awaits_books = false;  // also before a run, an earlier or later address book is no mistake
  bool keys_arrive_late = false;  // from a meeting folder: an entry can be faster than its key
  bool spares_edges = true;  // false: the first start uses all edges, for more bytes and fewer hops
  std::uint64_t job = 0;     // of an open job (join_handshake.h)
  // Puts the endpoints of a slot into the order in which this host should try them.
  std::function<std::string(const std::string&)> sorted_addresses = [](auto& all) { return all; };

  FailureDetector::Limits detector_limits() const {
    return {grace, std::max(silence_limit, grace), grace_max};
  }
};

// Among NetworkOptions::shared: the number of the book in a meeting folder, if that has grown.
inline constexpr const char* kBookNumber = "the book of the meeting folder";

// A new address book for a running network. The nodes stay the same.
struct AddressUpdate {
  std::vector<std::string> endpoints;
  std::optional<std::map<std::string, std::string>> shared;  // nothing: as before
  std::optional<KeyBook> keys;
  std::optional<KeyBook> signers = {};  // the keys that sign the cluster state
};

// How this node ends if it cannot start without a neighbor that has failed.
struct StartFailure {
  ExitCode exit_code = ExitCode::lost;
  Reason reason;
};

// What happened since the last call of Network::take_update().
struct NetworkUpdate {
  std::optional<Refusal> refusal;  // this node must end: another configuration, or a duplicate id
  std::vector<std::string> notes, audit;      // for the log; for its file only
  bool has_met_later_book = false;            // at a node of this cluster
  bool must_wait = false;                     // a neighbor keeps this node out, because it flaps
  std::optional<StartFailure> gave_up;        // before the first view: why a neighbor has ended
  std::optional<StartFailure> failed_in_run;  // the same, of one that had begun that view
  // Transfers of a model (model_transfer.h).
  struct Ask {
    NodeId from = 0;
    std::uint64_t offset = 0;
  };
  struct Part {
    NodeId from = 0;
    std::uint64_t step = 0, offset = 0, total = 0;
    std::vector<std::byte> bytes;
  };
  std::vector<Ask> asks;  // at most one per neighbor
  std::vector<Part> parts;
};

// One edge of this node, for its status.
struct NeighborReport {
  NodeId peer = 0;
  bool connected = false;
  std::uint64_t sent_bytes = 0, received_bytes = 0;  // in DATA frames
  std::string last_error;
  BeatBody beat;               // the latest one
  Protection protection = {};  // of its connection
  bool is_suspect = false;
};

// The edges of this node. The network dials, makes and resumes sessions, sends heartbeats, notices
// silence, and spreads the cluster state. For each edge, a Dialer decides when to call, an
// Admission whether the neighbor has to wait, and a FailureDetector whether it is dead.
//
//   network.cc            poll(): time, sending, the end
//   network_handshake.cc  how a session begins
//   network_frames.cc     what each frame means
//   network_graphs.cc     views, switches and repair edges
//   network_pauses.cc     nodes that flap, and outdated address books
//   network_slots.cc      the edges of an open job
//   network_timing.cc     heartbeats, news, silence and the speed of links
//
// Threads   One at a time, under the lock of NetworkDriver. Only poll() waits.
// Source    docs/internals/protocol.md
class Network final : public TransportEvents {
 public:
  Network(NetworkOptions options, ClusterState& state, Transport& transport);

  void start();                // starts to dial; before, the network only listens
  void poll(Instant timeout);  // receives, answers and sends
  NetworkUpdate take_update() { return std::exchange(update_, {}); }
  // Takes effect at the next poll(). Any thread may call this.
  void update_addresses(AddressUpdate update) { address_update_.post(std::move(update)); }

  // --- sessions
  bool in_session(NodeId peer) const;  // with equal has_model on both ends
  // It has been silent for the grace, but its edge is still up.
  bool is_suspect(NodeId peer) const { return edge_to(peer)->is_suspect; }
  // Neighbors that say that the run has ended. Each speaks only for itself.
  std::vector<std::pair<NodeId, DoneBody>> endings() const;
  // Whether all connected neighbors have said that.
  bool all_ended() const;
  // Ends the session and marks the edge as down. The neighbor may return after a pause, which
  // doubles each time.
  void expel(NodeId peer, const std::string& reason);
  void end_session(NodeId peer, const std::string& reason);
  Reason last_error(NodeId peer) const;  // why the last connection closed
  void flush();  // sends what the credit allows, the cluster state and acknowledgments
  // The cluster state of this node has changed: sends the changes to all neighbors.
  void broadcast_state();
  void set_status(const BeatBody& status) { status_ = status; }
  // This node computes something that the next view waits for. That counts as moving vectors.
  void set_busy(bool busy) { is_busy_ = busy; }
  // When vectors last arrived at any node to which this one has a path.
  Instant moved_at() const { return moved_at_; }
  // When the last DATA frame of this neighbor arrived, and whether it says that it waits itself.
  std::pair<Instant, bool> last_data_of(NodeId peer) const;
  const std::string& instance_of(NodeId peer) const { return edge_to(peer)->peer_instance; }
  Instant round_trip(NodeId peer) const { return edge_to(peer)->gauge.round_trip(); }
  Instant grace() const { return options_.grace; }  // as configured

  // --- nodes that must wait
  Flapping& flapping() { return flapping_; }
  void count_loss(NodeId node);  // of a member; keeps it out if it flaps
  // Why the cluster of this node must not run; null: it may. It lasts until the node that has the
  // later book connects with the present one.
  const Reason* later_book() const {
    return later_books_.empty() ? nullptr : &later_books_.begin()->second;
  }
  void tell_of_removal(std::vector<NodeId> nodes) { removed_ = std::move(nodes); }  // with DONE

  // --- the news of a job of programs
  void spread(std::shared_ptr<JobNews> news) { news_ = std::move(news); }
  std::shared_ptr<const JobNews> news() const { return news_; }  // null: this is no such job

  // --- views and graphs
  // All links by ascending node id, including those of future and past graphs.
  std::vector<Link*> links();
  // All streams below this number are finished on this node.
  void finish_streams(std::uint32_t finished);
  // Streams belong to this view from now on. Their frames may arrive before begin_view().
  void expect_view(std::uint64_t view);
  void begin_view(std::uint64_t view);
  // Gives the view of this node a new id, with the same members and edges. Returns false if this
  // node has never had an edge.
  bool renew_view();
  // Connects to the neighbors in a future graph and keeps the current ones. Closes connections for
  // an earlier future graph. Requires that the cluster state knows the edges.
  void prepare(const Graph& graph);
  // Mixes use this graph from stream `first_stream` on. The edges of the old graph close as soon as
  // neither end needs them. Requires that the graph is current in the cluster state.
  void use(const Graph& by_listed_rank, std::uint32_t first_stream);

  // --- a node without a model of the run (a guest) fetches one from a neighbor
  // This node has a model now, so its edges may go up.
  void set_has_model();
  // Before that, for a guest: its other neighbors had no model either, and must fetch one, too.
  void make_guests_of_members();
  // Of a guest: the neighbors with a model, those whose programs have trained first.
  std::vector<NodeId> donors() const;
  // A member may ask, too, between its record and the start of the view.
  void ask(NodeId peer, std::uint64_t offset);
  std::size_t part_bytes() const { return options_.part_bytes; }
  // Where the next part for this guest begins. Nothing: enough parts are on their way.
  std::optional<std::uint64_t> next_part(NodeId peer) const;
  void send_part(NodeId peer, const PartBody& part);

  // --- separated parts
  bool listens(NodeId node) const { return !options_.dial_only.contains(node); }
  // Marks the repair edges of this node as down.
  void drop_repair_edges();
  // Also dials this node, although no edge may lead to it. Nothing: stops that.
  void dial_for_repair(std::optional<NodeId> peer);
  // Simulates a broken connection to exactly these nodes (for tests).
  void block_peers(std::set<NodeId> nodes);

  // --- an open job
  bool merge_slot(NodeId id, const Slot& slot);  // and tells the neighbors
  // The door has met this host, at this address if it is not empty. at_once: dials it.
  void introduce(NodeId slot, const std::string& address, bool at_once);
  const std::vector<NodeId>& missing_slots() const { return overlay_->missing(); }
  // Of a host without a model: it will not get one here.
  bool has_lost_slot() const { return has_lost_slot_ || overlay_->is_stranded(); }

  // --- the end
  // Whether a neighbor is not known to have begun the run, while the view of this node still holds.
  bool is_ahead_of_a_neighbor() const;
  // Sends DONE as the last frame of every link; with `abandon`, before streams are complete.
  void finish(const DoneBody& done, bool abandon = false);
  // Whether every neighbor has acknowledged DONE or is unreachable.
  bool finished() const;

  // --- figures for the report
  std::uint64_t control_bytes() const { return control_bytes_; }
  CostShares data_bytes() const;
  DropCounts drops() const;                              // also those of the transport
  std::vector<NeighborReport> neighbor_reports() const;  // by ascending id
  std::pair<NodeId, Instant> slowest_link() const;       // its peer, and LinkGauge::delay()
  // poll() calls this whenever it sends heartbeats.
  void call_at_beats(std::function<void()> observer) { at_beats_ = std::move(observer); }

  // TransportEvents
  void received(ConnectionId connection, ReceivedBytes head, ReceivedBytes payload) override;
  void opened(ConnectionId connection) override;
  void closed(ConnectionId connection, const Closure& closure) override;

 private:
  struct PeerState {  // in an open job, it begins again with each holder of the slot
    PeerState(const NetworkOptions& options, NodeId peer)
        : dialer(options.self, peer),
          admission(options.grace),
          detector(options.detector_limits()) {}
    std::uint64_t incarnation = 0;  // of that holder; 0: none
    std::string met_at;             // an address that has led to it
    std::size_t num_calls = 0;      // that have failed
    Dialer dialer;
    Admission admission;
    bool is_repair = false;

    ConnectionId connection = 0;  // of the session; 0: none
    std::uint32_t session = 0;    // 0: none
    bool is_guest = false;        // only one end has a model, so the edge is down
    bool peer_has_model = false;
    std::string peer_instance;
    std::uint64_t nonce = 0, peer_nonce = 0;
    Reason last_error;
    bool other_keys = false;         // in the address book of the peer
    std::uint64_t peer_keys = 0;     // their digest
    std::optional<Refusal> refusal;  // why one of the two ends refuses the other

    BeatBody peer_beat;
    JobNews::Told told;  // in this session
    Instant news_due_at{0};
    std::uint64_t data_received = 0;  // bytes

    // Bytes of x that a guest has acknowledged in this session, and that were sent to it.
    std::optional<std::uint64_t> parts_acknowledged;
    std::uint64_t parts_end = 0;
    bool is_asked = false;  // for its model, by this node

    std::string_view told_fallback;  // the latest Protection::why_curve in the log
    LinkGauge gauge;
    Instant data_at{0};
    FailureDetector detector;
    bool is_suspect = false;  // at the latest poll
    // The session is silent, so this node calls again beside it. Such a call has just opened.
    bool is_doubted = false, has_spare_call = false;
    Instant beat_at{0};  // of the latest heartbeat to the peer

    std::uint32_t initial_counter = 0;  // when the current view or graph began
    bool state_due = false;
    std::uint64_t known_version = 0;  // of our cluster state, at the peer
    bool spared = false;              // the first start does not need this edge for the state
    std::uint64_t start_version = 0;  // of the first view, once the peer has begun it, too

    bool retired = false;          // not in the current graph any more
    std::uint32_t retired_at = 0;  // ... since this stream
    bool over = false;             // never dial again
    bool done_sent = false, done_acknowledged = false;
    std::optional<DoneBody> done;  // of the peer, if it says that the run has ended
    bool is_loss_counted = false;  // of the process at the other end
    bool peer_left = false;        // until it is started again
  };
  struct Edge : PeerState {
    Edge(const NetworkOptions& options, NodeId peer)
        : PeerState(options, peer), link(options.self, peer, options.limits) {}
    Link link;
  };

  // Such drops are part of every change of the view.
  static constexpr const char* kOfAnotherView = "a DATA frame of another view";

  // Looks the entry up each time, because add_edges() changes the indices.
  const EdgeState& state_of(const Edge& edge) const {
    return state_.edge(state_.edge_index(options_.self, edge.link.peer()));
  }
  Edge* edge_of(ConnectionId connection);
  Edge* edge_to(NodeId peer);
  const Edge* edge_to(NodeId peer) const { return const_cast<Network*>(this)->edge_to(peer); }
  Edge& add_edge(NodeId peer);

  // network.cc
  void dial_edges();
  void dial(Edge& edge);
  void stop_dialing(Edge& edge);
  void take_addresses(AddressUpdate update);
  void drop_session(Edge& edge, const std::string& reason);
  void forget_session(Edge& edge);
  void report_drops();
  void mark_down(Edge& edge, Cause cause, const Reason& reason = {});
  void explain(Edge& edge, const Reason& reason);
  void count_change(Edge& edge, Admission::Change change,
                    const char* reason = "it changes the view too often");
  void note(const std::string& text) { update_.notes.push_back(text); }
  void send_state(Edge& edge);
  void send_done(Edge& edge);
  void send(Edge& edge, FrameType type, std::string_view body, std::uint32_t stream = 0,
            std::uint8_t flags = 0);
  void send_without_session(ConnectionId connection, FrameType type, std::string_view body);
  bool send_frame(ConnectionId connection, const FrameHeader& header, std::string_view body);
  void count_drop(const std::string& reason) { ++drops_[reason]; }

  // network_pauses.cc
  std::optional<Refusal> refusal_of_flapper(NodeId node) const;
  Refusal notice_of_removal(NodeId node) const;

  // network_timing.cc
  void measure_links();
  FailureDetector::Needs needs_of(const Edge& edge) const;
  Instant grace_of(const Edge& edge) const { return edge.detector.grace(needs_of(edge)); }
  FailureDetector::Verdict verdict_on(const Edge& edge) const;
  void replace_if_silent(Edge& edge);
  void check_silence();
  void set_suspect(Edge& edge, bool is_suspect);
  Instant beat_of(const Edge& edge) const;
  void send_beats();
  void send_news();
  void ping(Edge& edge);
  void on_beat(Edge& edge, const DecodedFrame& frame);

  // network_handshake.cc
  void send_hello(Edge& edge);
  Greeting greeting(const Edge& edge) const;
  void on_hello(ConnectionId connection, const DecodedFrame& frame);
  void on_welcome(Edge& edge, const DecodedFrame& frame);
  void on_probe(ConnectionId connection, const DecodedFrame& frame);
  bool jumps(const Edge& edge, const Greeting& greeting) const;  // of the counter
  std::optional<Refusal> reason_to_refuse(const Greeting& hello, const Edge* edge,
                                          bool is_duplicate) const;
  std::optional<Refusal> compare_books(const Greeting& hello);
  void on_refusal(Edge& edge, const Refusal& refusal);
  void on_other_version(Edge* edge, const DecodedFrame& frame);
  void begin_session(Edge& edge, ConnectionId connection, const Greeting& peer,
                     std::uint32_t counter, bool is_guest);

  // network_frames.cc
  void on_session_frame(Edge& edge, const DecodedFrame& frame, ReceivedBytes head,
                        ReceivedBytes payload);
  void on_data(Edge& edge, const DecodedFrame& frame, ReceivedBytes head, ReceivedBytes payload);
  void on_ask(Edge& edge, std::uint64_t offset);
  void compare_keys(Edge& edge, std::uint64_t digest);
  void await_welcome(Edge& edge);
  void on_state(Edge& edge, StateBody body);
  void on_done(Edge& edge, const DoneBody& body, const FrameHeader& header);

  // network_graphs.cc
  bool holds_state_back(const Edge& edge) const;
  bool in_start_tree(NodeId peer) const;
  bool may_dial(const Edge& edge) const;
  bool peer_is_late(const Edge& edge) const;
  void close_retired_edges();
  void close_edge(Edge& edge, const std::string& reason);
  void reactivate(Edge& edge);
  Edge& repair_edge_to(NodeId peer);
  bool merge_repair_edge(const topology::Edge& edge);

  // network_slots.cc
  Edge& edge_to_slot(NodeId peer);
  void tend_slots();
  void forget_holder(NodeId slot);
  std::string next_address(Edge& edge);
  bool admits_to_slot(ConnectionId connection, const Greeting& hello);
  void take_slots(StateBody& body);  // and removes what is about earlier holders

  NetworkOptions options_;
  ClusterState& state_;
  std::optional<Overlay> overlay_;  // of an open job
  bool has_lost_slot_ = false;
  Signatures signatures_;
  Transport& transport_;
  Mailbox<AddressUpdate> address_update_;
  std::vector<std::unique_ptr<Edge>> edges_;  // by ascending node id
  std::unordered_map<ConnectionId, Edge*> by_connection_;
  NetworkUpdate update_;
  BeatBody status_;
  std::shared_ptr<JobNews> news_;
  std::size_t urgent_news_ = 0;  // so far; they go to one neighbor after the other
  std::function<void()> at_beats_;
  std::optional<DoneBody> done_;
  bool abandon_ = false;
  bool refused_ = false;  // by enough neighbors to end this node
  std::uint64_t view_ = 0, expected_view_ = 0;
  bool has_model_ = false, is_busy_ = false;
  std::uint64_t start_version_ = 0, start_generation_ = 0;  // of the state, at the first view
  std::uint64_t view_generation_ = 0;                       // ... at the current view
  Instant news_at_{0};                                      // when the state last changed
  std::optional<NodeId> repair_to_;
  std::set<NodeId> blocked_;
  Flapping flapping_{options_.grace, options_.detector_limits().silence};
  std::map<NodeId, Reason> later_books_;  // by the node that has one
  std::vector<NodeId> removed_;
  bool started_ = false;
  Instant started_at_{0}, last_poll_{0}, next_beat_{0}, probes_since_{0};
  Instant measured_at_{0}, moved_at_{0};
  Instant grace_for_speed_{0};  // of the slowest edge, because all share the line of this host
  Instant grace_for_line_{0};   // likewise
  std::uint64_t motion_ = 0;    // BeatBody::motion
  bool moved_here_ = false;     // since the last heartbeat
  int num_probes_ = 0;
  std::uint64_t control_bytes_ = 0;
  std::uint64_t num_nonces_ = 0;
  DropCounts drops_, reported_drops_;
  Instant drops_since_{0}, next_report_{0};
};

}  // namespace starling::cluster
