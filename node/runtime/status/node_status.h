#pragma once

#include <cstdint>
#include <map>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <vector>

#include "consensus/execution/switch_report.h"
#include "topology/graph.h"

namespace starling::status {

inline constexpr int kStatusVersion = 1;  // of the JSON; new fields do not change it

// The figures of the whole run at one step. Nothing: not measured.
struct RunFigures {
  std::uint64_t step = 0;
  std::optional<double> objective, consensus_error, gradient_bound;
  std::optional<double> contraction_measured, contraction_promised;
};

// A node waits for the vector of another one, or for its presence.
struct NodeWait {
  NodeId node = 0, awaited = 0;
  double seconds = 0;
};

// The link from this node to a neighbor. Bytes count the frames with vectors.
struct LinkStatus {
  NodeId peer = 0;
  bool connected = false;
  std::uint64_t sent_bytes = 0, received_bytes = 0;
  double sent_bytes_per_s = 0, received_bytes_per_s = 0;
  std::string last_error;
  std::string cipher = {}, why_curve = {};  // as transport::Protection; empty without a connection
  bool suspect = false;                     // silent, but not dead yet
};

// One program of a job, as far as its news have arrived.
struct HostStatus {
  NodeId id = 0;
  std::uint64_t steps = 0;
  double steps_per_s = 0;
  std::map<std::string, double> report;
  double report_age_s = 0;
};

// A record in the table of a node, in the mode "contacts".
struct RecordStatus {
  NodeId id = 0;
  std::uint64_t version = 0, rows = 0;
  double distance = 0;  // of its point from the model, as a share of the objective
  double age_s = 0;     // since it has come to this process
};

// What one node knows about its run. It owns all values, so any thread may keep a copy.
struct NodeStatus {
  enum class Phase { starting, running, waiting };
  struct GraphEdge {
    Edge ends;
    bool up = false;
  };
  struct LogLine {
    double seconds = 0;  // since the start of this node
    std::string text;
  };
  std::string name, algorithm, web;
  NodeId id = 0, nodes = 0;
  Phase phase = Phase::starting;
  bool stopping = false;
  std::string membership = "outside";  // Membership::State
  struct End {                         // as JobEnd names them
    std::string phase = "training", reason;
  } end;
  double seconds = 0;
  std::uint64_t views = 0;         // that this node has started
  std::vector<NodeId> members;     // ascending: the nodes that this one can reach
  std::vector<NodeId> removed;     // ascending
  std::vector<std::string> names;  // of the sites, by id; empty: it has none
  std::optional<std::uint64_t> checkpoint_step;
  std::optional<double> checkpoint_seconds;  // nothing: an earlier process has written it
  std::vector<GraphEdge> edges;
  bool graph_changes = false;  // in each round
  std::optional<double> spectral_gap;
  std::vector<LinkStatus> links;
  std::vector<NodeWait> waits;  // of this node and its neighbors
  RunFigures figures;
  std::optional<std::uint64_t> penalties;  // compared so far, while cross-validation runs
  std::optional<std::uint64_t> progress;   // of a job of programs: the steps of all of them
  std::vector<HostStatus> hosts;           // of such a job, ascending
  std::optional<std::vector<RecordStatus>> records;  // in the mode "contacts", ascending
  double steps_per_pass = 0;                         // of pairwise gossip; 0: unknown
  std::string pass_limited_by;
  std::vector<SwitchReport> switches;  // the latest requests
  std::vector<RunFigures> history;
  std::vector<LogLine> events;  // the latest ones

  std::vector<NodeId> missing() const;
};

// The fields are described in docs/reference/hosts.md.
nlohmann::ordered_json status_json(const NodeStatus& status);
nlohmann::ordered_json switch_json(const SwitchReport& report);
// JSON has only finite numbers, so the others are the texts of Prometheus.
nlohmann::ordered_json number_json(double value);
// One line. Bytes that are not UTF-8 are replaced.
std::string json_line(const nlohmann::ordered_json& json);

// The text format of Prometheus, version 0.0.4.
std::string prometheus_text(const NodeStatus& status);

}  // namespace starling::status
