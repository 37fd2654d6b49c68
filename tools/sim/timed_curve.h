#pragma once

#include <map>
#include <optional>
#include <vector>

#include "node/simulation/sim_cluster.h"
#include "tools/sim/predictions.h"

namespace starling::tools {

// How far a run on the simulated network has come at some virtual times. The nodes need not be at
// the same step: a point has the mean of the latest models of all live nodes.
//
//   seconds               since the first step
//   step, gossip_steps    of the node with the most
//   bytes                 of all nodes, also of those that have died
//   objective, accuracy, consensus_error   as in Curve
class TimedCurve {
 public:
  explicit TimedCurve(Cluster& cluster) : cluster_(cluster), quality_(cluster) {}

  // For SimCluster::Options.
  void step(NodeId node, const StepStart& start, double now_s);
  void report(NodeId node, const ParticipantReport& now);
  void forget(NodeId node) { live_.erase(node); }
  // Adds the result as the last point. Returns what Curve::finish() does.
  Json finish(const SimOutcome& outcome);

 private:
  struct Node {
    std::vector<std::byte> model;
    std::uint64_t step = 0;
  };
  template <class Real>
  void add_point(double seconds);
  void add_point(double seconds);

  Cluster& cluster_;
  ModelQuality quality_;
  std::map<NodeId, Node> live_;
  std::map<NodeId, std::uint64_t> bytes_of_;  // at its latest report
  std::uint64_t bytes_ = 0, gossip_steps_ = 0;
  std::optional<double> first_s_;
  double next_s_ = 0;  // after first_s_
  std::vector<Json> points_;
};

}  // namespace starling::tools
