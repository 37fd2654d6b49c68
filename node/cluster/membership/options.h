#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "consensus/execution/switch_report.h"
#include "node/cli/end_request.h"
#include "node/cluster/network/options.h"
#include "node/cluster/network_driver.h"
#include "node/experiment/adoption.h"
#include "node/experiment/common_rows.h"
#include "node/experiment/own_rows.h"
#include "node/files/checkpoints.h"
#include "topology/schedule.h"

// What the membership of a node is given, and what it reports.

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

// A switch that this node has made.
struct MadeSwitch : SwitchReport {
  double contraction = 0;                     // promised after the switch
  std::shared_ptr<const PlannedSwitch> made;  // null: it has begun with a new view
  Instant at{0};
};

// This node follows a later address book (later_book.h), and takes this to the new cluster.
struct Growth {
  // Of the earlier cluster, ascending: all nodes; its last view; those that are about to follow.
  std::vector<NodeId> founders, members, followers;
  bool has_model = false;  // false: the node begins there like a new process
  std::uint64_t step = 0;
  std::vector<std::byte> model;
  Statement agreement;         // on the data (own_rows.h)
  ColumnTotals totals;         // of its columns
  Instant elapsed{0};          // of the run, for stop.seconds
  std::uint64_t progress = 0;  // of an algorithm on pairwise gossip
};
struct Move {};       // this host leaves its partition of an open job, and joins another one
struct Departure {};  // this node leaves, and the others continue
// Why a node is done with its cluster before the end of a view, although nothing has failed.
using Exit = std::variant<NeighborDone, Growth, Move, Departure>;

// Everything that a participant needs except its objective.
struct ParticipantOptions {
  Settings settings;
  NodeId self = 0;
  std::shared_ptr<const Schedule> schedule;  // of a changing graph; null: the graph is static
  std::uint64_t samples = 1;                 // of this node
  double start_limit_s = 60, hold_limit_s = 60, grace_s = 1, notice_s = 30;
  double stall_limit_s = 0;            // 0: none
  std::optional<double> rows_limit_s;  // for the private rows of a lost node; nothing: hold_limit_s
  bool others_wait = false;  // for this node if it leaves, even if they cannot go on without it
  std::string name;          // Wishes::name
  // The current request for another graph or other weights (switching.h); empty: none.
  // Errors    RunError or ConfigError if it is unreadable.
  std::function<std::string()> switch_request;
  // The same for `starling switch`. It returns each request once.
  std::function<std::string()> switch_command = [] { return std::string(); };
  std::function<void(const SwitchReport&)> on_switch = [](const SwitchReport&) {};
  std::function<void(const std::string&)> log = [](const std::string&) {};
  std::function<void(const std::string&)> audit = log;  // for the log file only
  std::function<void(const std::string&)> warn = log;
  std::function<void(const std::string&)> on_long_wait = [](const std::string&) {};
  void name_wait(const std::string& text) const {  // a warning that the program sees, too
    warn(text);
    on_long_wait(text);
  }
  std::function<void(const ViewStart&)> on_view_start = [](const ViewStart&) {};
  std::function<void()> on_waiting = [] {};  // for the next view; called with the driver's lock
  std::function<void(const char*)> on_state = [](const char*) {};  // Membership::State, by name
  JoinHandshake* join = nullptr;                                   // null: the cluster is fixed
  // Receives the events of the run (events.h), piece by piece. Null: they stay in memory.
  std::function<void(std::string_view)> store_events;
  std::shared_ptr<Adoption> adoption;       // null: the run continues without data of lost nodes
  std::shared_ptr<OwnRows> own_rows;        // null: all nodes read the same data
  std::shared_ptr<CommonRows> common_rows;  // null: this node holds all rows of those, or see above
  PooledRows* pooled_rows() const {
    return own_rows ? static_cast<PooledRows*>(own_rows.get()) : common_rows.get();
  }
  std::shared_ptr<const ClassPresence> classes;  // null: no view has to leave out a class, or see
                                                 // own_rows
  const ClassPresence* class_presence() const {
    return own_rows ? own_rows->classes() : classes.get();
  }
  std::shared_ptr<Checkpoints> checkpoints;  // null: none
  std::string mask_secret;                   // for MaskKeys; empty: exact sums travel without masks
  AskForEnd end_request = [] { return EndRequest::none; };
  bool is_asked_to_end() const { return end_request() != EndRequest::none; }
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

}  // namespace starling::cluster
