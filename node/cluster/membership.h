#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "node/cluster/mask_keys.h"
#include "node/cluster/membership/start_rule.h"
#include "node/cluster/model_transfer.h"
#include "node/cluster/network_driver.h"
#include "node/experiment/adoption.h"
#include "node/experiment/own_rows.h"
#include "node/files/checkpoints.h"
#include "topology/schedule.h"

namespace starling::cluster {

class JoinHandshake;

inline constexpr Instant kNotableWait = std::chrono::seconds(10);  // a node names any longer one

// The start of a view on one node.
struct ViewStart {
  const View& view;
  const RunParameters& parameters;
  std::uint64_t step = 0;
  std::span<const std::byte> model;   // x of this node
  const Settings& settings;           // after all switches so far
  const Snapshot* resumed = nullptr;  // continues exactly from here; null: starts again with x
  std::uint64_t progress = 0;         // of the model that leads a job of programs
  std::optional<NodeId> slot = {};    // of this node, in an open job
};

// The start of a step on one node.
struct StepStart {
  std::uint64_t step = 0;
  std::span<const std::byte> model;  // x of this node
  CostShares gossip_steps;           // in this view
};

// Thrown when this node follows a later address book (membership_growth.cc). This is what it takes
// to the new cluster.
struct Growth {
  // Of the earlier cluster, ascending: all nodes; its last view; those that are about to follow.
  std::vector<NodeId> founders, members, followers;
  bool has_model = false;  // false: the node begins there like a new process
  std::uint64_t step = 0;
  std::vector<std::byte> model;
  Statement agreement;         // on the data (own_rows.h)
  Instant elapsed{0};          // of the run, for stop.seconds
  std::uint64_t progress = 0;  // of an algorithm on pairwise gossip
};

// What the members compute for a view. The fastest weights and the spectrum can take seconds.
enum class MixingNeed {
  graph,     // the exact mean
  weights,   // pairwise gossip; a view that lacks a node or an edge makes do with a local rule
  spectrum,  // everything else
};

// Everything that a participant needs except its objective.
struct ParticipantOptions {
  Settings settings;
  NodeId self = 0;
  std::shared_ptr<const Schedule> schedule;  // of a changing graph; null: the graph is static
  std::uint64_t samples = 1;                 // of this node
  double start_limit_s = 60, hold_limit_s = 60, grace_s = 1;
  double stall_limit_s = 0;            // 0: none
  std::optional<double> rows_limit_s;  // for the private rows of a lost node; nothing: hold_limit_s
  bool others_wait = false;  // for this node after SIGTERM, even if they cannot go on without it
  bool mixes_in_place = false;
  bool absence_loses_model = false;  // a member that misses a view loses what it has not mixed yet
  bool compares_progress = false;    // steps say nothing about age, so the view picks its model
  std::string name;                  // Wishes::name
  // The current request for another graph or other weights (switching.h); empty: none.
  // Errors    RunError or ConfigError if it is unreadable.
  std::function<std::string()> switch_request;
  std::function<void(const std::string&)> log = [](const std::string&) {};
  std::function<void(const std::string&)> audit = log;  // for the log file only
  std::function<void(const std::string&)> warn = log;
  std::function<void(const std::string&)> on_long_wait = log;  // for a view, after the warning
  std::function<MixingNeed(const Settings&, bool has_schedule)> mixing_need = [](auto&, bool) {
    return MixingNeed::spectrum;
  };
  std::function<void(const ViewStart&)> on_view_start = [](const ViewStart&) {};
  std::function<void()> on_waiting = [] {};  // for the next view; called with the driver's lock
  // Again and again, with this lock; may throw. enough: the present nodes could start a view.
  std::function<void(std::unique_lock<std::mutex>&, bool enough)> while_waiting = [](auto&, bool) {
  };
  // Called with this lock, once per agree(), if a node that has joined waits long for the records
  // of others. The view has the id 0, and the parameters follow from older records.
  std::function<void(std::unique_lock<std::mutex>&, const View&, RunParameters)> on_late_view;
  // Not null: the job is open. Then on_late_view is called whenever the members change, and the
  // members agree on a view only while one of them wants it (membership_open.cc).
  JoinHandshake* door = nullptr;
  std::function<bool()> wants_view = [] { return true; };
  // What a guest receives instead of x; nothing: ask again later. Null: x.
  std::function<std::optional<std::vector<std::byte>>()> model_for_guests;
  // Receives the events of the run (events.h), piece by piece. Null: they stay in memory.
  std::function<void(std::string_view)> store_events;
  std::shared_ptr<Adoption> adoption;  // null: the run continues without data of lost nodes
  std::shared_ptr<OwnRows> own_rows;   // null: all nodes read the same data
  std::shared_ptr<const ClassPresence> classes;  // null: no view has to leave out a class, or see
                                                 // own_rows
  const ClassPresence* class_presence() const {
    return own_rows ? own_rows->classes() : classes.get();
  }
  std::shared_ptr<Checkpoints> checkpoints;  // null: none
  std::string mask_secret;                   // for MaskKeys; empty: exact sums travel without masks
  // The last signal, or 0. SIGTERM makes this node leave, and SIGKILL ends it without a word to the
  // others. Any other signal stops the whole run.
  std::function<int()> signal = [] { return 0; };
  // The digest of the later address book that this node has read, 0: none; and whom that removes.
  std::function<std::uint64_t()> admits = [] { return 0; };
  std::function<std::vector<NodeId>()> removes = [] { return std::vector<NodeId>(); };
  bool reads_book = true;               // false: newcomers announce themselves in a meeting folder
  std::shared_ptr<const Growth> grown;  // null: this process brings no model of an earlier cluster

  // --- for simulations and tests
  std::function<void(const StepStart&)> on_step_start;  // null: nobody watches
  // This node keeps a copy of x for guests, or has received one.
  std::function<void(std::span<const std::byte> model, bool received)> on_transfer = [](auto,
                                                                                        bool) {};
  double rounding = 0;                   // simulates a machine that rounds differently (rounded())
  std::optional<std::uint64_t> kill_at;  // sends SIGKILL to itself at the start of this step
  // From this step on, a view waits up to start_limit for the restart of this node.
  struct Await {
    NodeId node = 0;
    std::uint64_t step = 0;
  };
  std::vector<Await> awaited;
  // No connection to these nodes during the steps begin .. end - 1.
  struct Isolation {
    std::set<NodeId> nodes;
    std::uint64_t begin = 0, end = 0;
    bool covers(std::uint64_t step) const { return begin <= step && step < end; }
  };
  Isolation isolation;
};

// A neighbor has ended the run, and this node cannot finish the round without it. It has reasons of
// its own to believe the neighbor, so it ends, too.
struct NeighborDone {
  NodeId from = 0;
  DoneBody done;
};
// Whether the last round of this node may have ended the run like this.
using MayHaveEnded = std::function<bool(const DoneBody&)>;

// What a node brings into a view.
struct LocalState {
  bool has_model = false;        // of this run
  std::uint64_t step = 0;        // of the model
  std::vector<std::byte> model;  // x; empty: zero
  std::vector<HeldSnapshot> snapshots;
  MayHaveEnded may_have_ended{};  // null before the first view
  bool is_guest = false;          // it has the model from a neighbor, and has not run with it
};

// Agrees with the other nodes on a view, without a coordinator. Every node checks its own edges and
// spreads the cluster state. A view starts on a node when all members have prepared exactly this
// view.
//
//   JOINING    dial; fetch a model if a neighbor has one
//   PREPARING  compute graph, weights and spectrum of the own view V; send PREPARED(V); do so
//              again after taking a neighbor's model, if the own one is too old for V
//   HOLDING    all members have prepared V, but V is too small or waits for a node
//   RUNNING    until the own view changes
//
// All members compute the start from the same records, so equal views have equal members, weights,
// mixing steps, step sizes and first steps.
//
// Threads   One. agree() takes the lock of the driver; call the other functions with this lock.
// Source    docs/internals/protocol.md
class Membership {
 public:
  Membership(const ParticipantOptions& options, ClusterState& state, Network& network,
             NetworkDriver& driver, Transport& transport);

  struct Start {
    RunParameters parameters;
    std::uint64_t step = 0;
    // The checkpoint to load. With `exact`, all nodes have this one, and the run continues exactly.
    // Otherwise only x is valid.
    std::optional<HeldSnapshot> checkpoint;
    bool exact = false;
    bool is_outdated = false;  // of a program: the checkpoint of another member is much newer
    bool joins_run = false;    // a majority is running
    bool has_runner = false;   // at least one member has run with its model
  };
  // The constants of this node's objective in a view.
  using ConstantsIn = std::function<Constants(const View&)>;
  // Waits until the view of this node starts. Updates `settings` with the last switch, and `local`
  // with the model of a neighbor if this node joins a run.
  // Errors    LostError after start_limit or hold_limit, ConfigError if configurations differ,
  //           NeighborDone.
  Start agree(Settings& settings, const ConstantsIn& own, LocalState& local);

  const View& view() const { return view_; }
  NodeId rank() const { return view_.rank(options_.self); }
  bool has_all_nodes() const { return has_all(view_); }
  bool has_schedule() const { return schedule_ != nullptr; }  // also if this view cannot use it
  const SumMasks* masks() const { return masks_.get(); }      // of this view; null: none

  // --- while the view runs
  void set_step(std::uint64_t step) {
    step_ = step;
    has_run_ = true;
  }
  // Whether the view has changed. Nodes that leave do not count before the end of the agreement
  // round, because they finish it.
  //
  // Errors    NeighborDone
  bool changed(const MayHaveEnded& may_have_ended);
  // The next frame of this neighbor is missing. After DONE it never comes.
  // Errors    NeighborDone
  void expect_frame(NodeId neighbor, const MayHaveEnded& may_have_ended);
  // This node has made the switch together with all others.
  void on_switched(const Proposal& made, const RunParameters& parameters);
  // Whether the others can continue without this member.
  bool can_spare(NodeId member) const;
  // The same for a node that announces its departure: the majority shrinks with it.
  bool may_leave() const;
  void announce_departure();
  // Programs compare their models only inside the view, which may end before that. A node with a
  // blank disk must not vote earlier: its model would belong to a running majority, and win.
  void models_are_compared() { has_vote_ |= earns_vote_; }
  // Whether the others could not connect without this node.
  bool is_only_listener() const { return is_only_listener_; }
  // Tells all nodes, with a signature, that the request to stop comes from this one.
  void sign_stop() { publish_wishes(true); }
  // The view has converged. Returns whether it still waits for a lost node with rows of its own.
  bool holds_result();
  // An agreement round has ended, and members leave. The next view must not contain them.
  void expect_departure() { members_leave_ = true; }
  // Whether all neighbors have finished these streams, or have left the view.
  bool neighbors_finished(std::uint32_t streams);
  // Whether a view at this step must wait for the restart of a node.
  bool awaits_restart(const View& view, std::uint64_t step) const;
  // Keeps a copy of x if a guest waits for one.
  void offer_model(std::span<const std::byte> model, std::uint64_t step);
  // For example "7 of 8 nodes, without node 5".
  std::string describe_change(const View& before) const;
  std::string describe_members() const;  // the same, compared with all configured nodes

 private:
  void process_update();
  void judge_endings(const LocalState& local);
  void expel_undecided(const View& view);
  bool has_waited_for_answers() const;
  void adopt_switch(Settings& settings);
  bool all_in_session(const View& view) const;
  std::vector<double> samples_of(const View& view) const;
  // With rows of its own, this node agrees with the members on the scaling. Returns whether all
  // members have it.
  bool agree_on_data(std::unique_lock<std::mutex>& lock, const View& view);
  void publish_statement();
  std::uint64_t scaling() const;  // 0 if all nodes read the same data
  void prepare(std::unique_lock<std::mutex>& lock, const Settings& settings, const ConstantsIn& own,
               const LocalState& local, const View& view, Mixing& mixing);
  bool agrees(NodeId member, const View& view) const;
  std::vector<Prepared> records_of(const View& view) const;
  void tell_of_late_view(std::unique_lock<std::mutex>& lock, const Settings& settings, View view,
                         const Mixing& mixing);
  bool has_all(const View& view) const { return view.size() == state_.listed().size(); }
  std::vector<NodeId> missing_in(const View& view) const;

  // membership_start.cc
  bool has_own_steps() const {
    return options_.settings.synchrony.parcels() || options_.settings.synchrony.pairwise();
  }
  bool majority_runs(const std::vector<Prepared>& records) const;
  void earn_vote(const View& view, const std::vector<Prepared>& records, std::uint64_t step);
  StartRule rule_for(const std::vector<Prepared>& records) const;
  void publish_stored_agreement();
  bool checkpoints_fit_the_data() const;
  void describe_models(Prepared& record, const LocalState& local, const View& view) const;
  bool awaits_model(const View& view, const std::vector<Prepared>& records);
  std::optional<HeldSnapshot> exact_checkpoint(const View& view,
                                               const std::vector<Prepared>& records,
                                               const StartRule& rule) const;
  bool all_have_models(std::unique_lock<std::mutex>& lock, const View& view,
                       const std::vector<Prepared>& records, LocalState& local);
  void offer_best_model(const LocalState& local);
  void receive_model(const std::vector<NodeId>& donors, const StartRule& rule, LocalState& local);
  void take_fetched_model(LocalState& local);
  bool fetch_as_guest(LocalState& local);
  void choose_checkpoint(Start& start, const View& view, const std::vector<Prepared>& records);
  Start start(const Settings& settings, const View& view, const std::vector<Prepared>& records,
              Mixing mixing);

  // membership_rows.cc
  double rows_limit_s(const View& view) const;
  std::span<const NodeId> members_of_sums() const;
  bool protects_lost_rows(const View& view);
  bool awaits_slower_dialers(const View& view, const std::vector<Prepared>& records) const;
  void warn_of_revealed_rows(const View& view, std::uint64_t step);

  // membership_flapping.cc
  bool has_failed_since_start(const Edge& edge) const;
  bool has_fallen_silent(const Edge& edge) const;
  bool take_visit(NodeId absent, const View& view);
  void count_losses(const View& view);
  void share_impatience(const View& view);
  void measure_change_of_view();

  // membership_mixing.cc
  Mixing mixing_in(Settings settings, const View& view, bool whole, MixingNeed need,
                   std::span<const double> samples);

  // membership_growth.cc
  void publish_wishes(bool stop = false);
  std::vector<NodeId> staying_members() const;
  bool has_lost_member_to_book() const;
  bool may_follow_book(bool others_have_it) const;
  void follow_book(bool others_have_it);
  void pause_for_later_book();
  std::string obstacle_to_growth() const;
  void explain_late_growth();
  bool lacks_founder(std::span<const NodeId> present) const;
  bool awaits_founders() const;

  // membership_departure.cc
  bool has_left(NodeId node) const { return state_.wishes(node).left; }
  std::vector<NodeId> voters() const;
  bool has_majority(std::span<const NodeId> members) const;
  bool has_leavers() const;
  bool awaits_cut_off_nodes(const View& view) const;

  // membership_open.cc
  bool is_open() const { return options_.join != nullptr; }
  bool follows_edges(std::unique_lock<std::mutex>& lock, const Settings& settings,
                     const ConstantsIn& own, const LocalState& local, const View& view);
  bool agree_on_rows_alone(std::unique_lock<std::mutex>& lock);
  void tell_of_members(std::unique_lock<std::mutex>& lock, const Settings& settings,
                       const ConstantsIn& own, View view);

  // membership_paths.cc
  void repair(const View& view);
  void find_paths(const View& view);
  bool cannot_connect(const Edge& edge) const;
  bool others_only_dial(const View& view) const;
  bool has_first_graph(const View& view) const;
  void report_detours(const View& view, bool edges_are_overdue);

  // membership_waiting.cc
  static std::string list(const std::vector<NodeId>& nodes);
  static std::string in_words(double seconds);
  bool is_whole(const View& view) const;
  bool needs_whole_graph() const;
  bool needs_all_nodes() const;
  bool lacks_needed_node(const View& view) const;
  bool lacks_nodes(const View& view) const;
  bool large_enough(const View& view) const {
    if (is_open()) return true;
    return has_majority(view.members) &&
           (!options_.class_presence() || options_.class_presence()->enough(view.members));
  }
  bool has_begun(const View& view) const;
  bool may_prepare(const View& view) const;
  bool knows_of_a_run() const;
  bool start_needs_all() const;
  bool may_start(const View& view, const std::vector<Prepared>& records) const;

  void check_failures_at_start(const NetworkUpdate& update);
  [[noreturn]] void give_up_start(const View& view, bool large_enough) const;
  double idle_seconds(Instant since) const;
  void report_waiting(const LocalState& local, const View& view);
  void warn_of_long_wait(const View& view, double limit_s);
  void check_requests_to_stop(const LocalState& local, const View& view);
  void check_deadlines(const LocalState& local, const View& view);
  std::string describe_missing(const View& view) const;
  std::string describe_undecided(const View& view) const;
  std::string describe_checkpoints(const View& view, const std::vector<Prepared>& records) const;
  Reason describe_lost(const View& view) const;

  const ParticipantOptions& options_;
  ClusterState& state_;
  const NodeId num_nodes_;  // all ids, also of removed nodes; readable without the lock
  Network& network_;
  NetworkDriver& driver_;
  Transport& transport_;
  std::shared_ptr<const Schedule> schedule_;  // of the current graph
  View view_;                                 // the last one that started
  std::uint64_t started_id_ = 0;              // its id at the start; switches change view_.id
  std::map<Edge, std::uint32_t> started_counters_;
  std::map<Edge, std::uint32_t> visited_counters_;  // since then; take_visit() has seen them
  std::set<std::uint64_t> prepared_ids_;
  std::uint64_t generation_ = 0;  // of the state at the last changed()
  std::uint64_t version_ = 0;     // the same
  bool has_lost_edge_ = false;    // although the id of the view does not show it
  std::uint64_t step_ = 0;
  bool has_model_ = false;
  bool has_run_ = false;  // with this model; a guest has not
  bool members_leave_ = false;
  bool stops_ = false, leaves_ = false;
  std::optional<std::pair<StartFailure, Instant>> failure_in_run_;  // and its arrival
  bool gave_up_restarts_ = false, told_of_late_view_ = false;
  bool starts_late_ = false;  // start_limit is over, and a smaller view may start
  bool has_met_all_ = false;  // it has prepared a view of all nodes, which another may have begun
  bool has_vote_;             // Prepared::has_vote
  bool earns_vote_ = false;   // in this view
  bool is_paused_ = false;    // by a later address book
  bool follows_silence_ = false;  // this wait for a view does
  Instant sufficed_at_{0};        // when the present nodes last needed no further one
  std::optional<Instant> kept_out_at_;
  const Instant created_at_;
  Instant waits_since_{0}, repaired_at_{0};
  Instant incomplete_at_{0};   // when a node was last missing, before the first view
  Instant too_few_at_{0};      // when the present nodes were last too few for a view
  std::set<NodeId> stoppers_;  // whose requests to stop this node has seen
  std::optional<Instant> fetched_at_, converged_at_;
  NodeId repair_to_ = 0;
  std::vector<NodeId> reported_missing_;  // in the log
  std::set<NodeId> reported_mismatches_;
  std::set<Edge> reported_edges_;
  std::optional<Instant> edges_due_at_;  // when to report those that the view still lacks
  bool reported_long_wait_ = false, reported_founders_ = false;
  std::vector<NodeId> reported_lost_rows_;
  std::optional<Instant> explains_growth_at_;
  std::string reported_obstacle_;
  bool is_only_listener_ = false;
  std::optional<MaskKeys> mask_keys_;
  std::unique_ptr<const SumMasks> masks_;
  ModelDonor donor_;
  ModelFetch fetch_;
  // While members wait for the model of the run: their view, and whose model it is.
  std::uint64_t transfers_in_ = 0, num_received_ = 0;
  std::optional<NodeId> leader_;
  std::optional<HeldSnapshot> own_checkpoint_;  // this node gives its x, which follows
  std::vector<std::byte> checkpoint_model_;
  Proposal refused_switch_;  // it claims to be in force, but nobody can make it
  Instant prepared_at_{0}, told_at_{0};
  std::uint64_t told_id_ = 0;  // of the members that on_late_view knows, in an open job
  std::optional<std::pair<std::string, Mixing>>
      whole_mixing_;                 // by its rule, for MixingNeed::weights
  NodeRecord own_record_;            // of the prepared view
  bool estimates_spectrum_ = false;  // then each member proposes another interval

  // Rows of its own.
  std::pair<std::uint64_t, std::uint64_t> data_seen_{};  // version of the state, view
  bool data_agreed_ = false;
  std::pair<std::uint64_t, std::uint64_t> stated_{};  // revisions in the state and in own_rows
  std::uint64_t num_prepared_ = 0;
};

}  // namespace starling::cluster
