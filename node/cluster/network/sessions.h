#pragma once

#include <list>
#include <unordered_map>

#include "node/cluster/job_news.h"
#include "node/cluster/network/admission.h"
#include "node/cluster/network/dialer.h"
#include "node/cluster/network/flapping.h"
#include "node/cluster/network/link_gauge.h"
#include "node/cluster/network/options.h"

namespace starling::cluster {

// What this node knows about a neighbor. In an open job, it begins again with each incarnation.
struct PeerState {
  PeerState(const NetworkOptions& options, NodeId peer)
      : id(peer),
        dialer(options.self, peer),
        admission(options.grace),
        detector(options.detector_limits()) {}

  NodeId id;
  Dialer dialer;
  Admission admission;
  FailureDetector detector;
  LinkGauge gauge;

  // --- Handshake
  ConnectionId connection = 0;  // of the session; 0: none
  std::uint32_t session = 0;    // 0: none
  bool is_guest = false;        // only one end has a model, so the edge is down
  bool has_model = false;
  std::string instance;
  std::uint64_t own_nonce = 0, nonce = 0;
  Reason last_error;
  // The session is silent, so this node calls again beside it. Such a call has just opened.
  bool is_doubted = false, has_spare_call = false;
  bool is_loss_counted = false;  // of the process at the other end

  // --- Heartbeats
  BeatBody beat;
  Instant beat_at{0}, data_at{0};   // of the latest heartbeat to it, and DATA frame from it
  std::uint64_t data_received = 0;  // bytes
  std::string_view told_fallback;   // the latest Protection::why_curve in the log
  bool is_suspect = false;          // silent for the grace, although its edge is still up

  // --- StateGossip
  bool state_due = false;
  std::uint64_t known_version = 0;  // of our cluster state, at the neighbor
  bool spared = false;              // the first start does not need this edge for the state
  std::uint64_t start_version = 0;  // of the first view, once the neighbor has begun it, too
  bool other_keys = false;          // in its address book
  std::uint64_t keys = 0;           // their digest
  JobNews::Told told;               // in this session
  Instant news_due_at{0};

  // --- model_transfer.h: bytes of x that it has acknowledged in this session, and that were sent
  std::optional<std::uint64_t> parts_acknowledged;
  std::uint64_t parts_end = 0;
  bool is_asked = false;  // for its model, by this node

  // --- Rewiring
  bool is_repair = false;
  std::uint32_t initial_counter = 0;  // when the current view or graph began
  bool retired = false;               // not in the current graph any more
  std::uint32_t retired_at = 0;       // ... since this stream
  bool over = false;                  // never dial again

  // --- Farewell
  bool done_sent = false, done_acknowledged = false;
  std::optional<DoneBody> done;  // of the neighbor, if it says that the run has ended
  bool has_left = false;         // until it is started again
};

struct Neighbor : PeerState {
  Neighbor(const NetworkOptions& options, NodeId peer)
      : PeerState(options, peer), link(options.self, peer, options.limits) {}
  Link link;
};

// The neighbors of this node, by ascending id, and what each part of a Network may do to one of
// them: send a frame, end the session, or mark the edge as down.
class Sessions {
 public:
  Sessions(NetworkOptions given, ClusterState& known, Transport& connections);

  auto begin() { return neighbors_.begin(); }
  auto end() { return neighbors_.end(); }
  auto begin() const { return neighbors_.begin(); }
  auto end() const { return neighbors_.end(); }
  Neighbor* find(NodeId peer) const { return peer < by_id_.size() ? by_id_[peer] : nullptr; }
  Neighbor& add(NodeId peer);
  std::vector<Link*> links();  // also those of future and past graphs
  std::size_t edge_index(const Neighbor& n) const { return state.edge_index(options.self, n.id); }
  const EdgeState& edge_to(const Neighbor& n) const { return state.edge(edge_index(n)); }

  bool in_session(NodeId peer) const;  // with equal has_model on both ends
  Reason last_error(NodeId peer) const { return find(peer) ? find(peer)->last_error : Reason{}; }
  bool is_suspect(NodeId peer) const { return find(peer)->is_suspect; }
  Instant round_trip(NodeId peer) const { return find(peer)->gauge.round_trip(); }

  // --- connections
  Neighbor* at(ConnectionId connection) const;
  void assign(ConnectionId connection, Neighbor& n) { by_connection_[connection] = &n; }
  void close(ConnectionId connection);
  void note_closed(ConnectionId connection, const Closure& closure);
  void stop_dialing(Neighbor& n);
  void drop_session(Neighbor& n, const std::string& reason);
  void end_session(NodeId peer, const std::string& reason);  // and counts that
  void send(Neighbor& n, FrameType type, std::string_view body, std::uint32_t stream = 0,
            std::uint8_t flags = 0);
  void send_without_session(ConnectionId connection, FrameType type, std::string_view body);

  // --- edges
  void broadcast_state();  // the cluster state has changed, so the neighbors get the changes
  void mark_down(Neighbor& n, Cause cause, const Reason& reason = {});
  // The edge was never up. Nodes that wait for the start learn why.
  void explain(Neighbor& n, const Reason& reason);
  // Ends the session and marks the edge as down. The neighbor may return after a pause, which
  // doubles each time.
  void expel(NodeId peer, const std::string& reason);
  void count_change(Neighbor& n, Admission::Change change,
                    const char* reason = "it changes the view too often");
  void count_loss(NodeId node);  // of a member; keeps it out if it flaps
  void set_has_model();          // this node has one now, so its edges may go up

  // --- figures
  void note(const std::string& text) { update.notes.push_back(text); }
  bool count_drop(const std::string& reason) { return ++drops_[reason] == 1; }  // the first one
  DropCounts drops() const;  // also those of the transport
  std::uint64_t control_bytes() const { return control_bytes_; }
  CostShares data_bytes() const;
  std::vector<NeighborReport> neighbor_reports() const;

  NetworkOptions options;
  ClusterState& state;
  Transport& transport;
  NetworkUpdate update;
  Flapping flapping{options.grace, options.detector_limits().silence};
  Instant polled_at{0}, state_changed_at{0};
  struct {                                      // what the frames of this node say about it
    std::uint64_t view = 0, expected_view = 0;  // that it has begun; and prepared
    bool has_model = false;
    BeatBody status;
    std::optional<DoneBody> done;
  } own;

 private:
  void forget_session(Neighbor& n);
  bool send_frame(ConnectionId connection, const FrameHeader& header, std::string_view body);

  std::list<Neighbor> neighbors_;
  std::vector<Neighbor*> by_id_;
  std::unordered_map<ConnectionId, Neighbor*> by_connection_;
  std::uint64_t control_bytes_ = 0;
  DropCounts drops_;
};

std::string in_whole_seconds(Instant pause);  // rounded up, for example "4 s"

}  // namespace starling::cluster
