#pragma once

#include <map>
#include <optional>
#include <vector>

#include "node/simulation/sim_node.h"

namespace starling::simulation {

// Finds the first step at which a simulated run reaches stop.relative_error. Real nodes tell each
// other their distances from the optimum in each step, which takes time. The simulator sees all
// models at once. It stops the run, and the nodes report the step that it has found.
class RelativeTarget {
 public:
  RelativeTarget(const Settings& settings, std::vector<double> optimum)
      : settings_(settings), optimum_(std::move(optimum)) {}

  // A node starts a step of this view. Returns whether the run has just reached its target.
  bool enter(NodeId node, const SimView& view, const StepStart& start, double now_s);
  // Gives every node that the simulator has stopped its model and status at the target.
  void conclude(std::vector<SimEnding>& nodes) const;
  // Nothing: the run ended before its target.
  std::optional<double> reached_s() const;

 private:
  struct AtStep {
    std::map<NodeId, std::vector<std::byte>> models;
    CostShares gossip_steps;
  };
  double squared_distance(std::span<const std::byte> model) const;

  const Settings settings_;
  const std::vector<double> optimum_;
  std::uint64_t view_ = 0;
  double start_distance_ = -1;
  std::map<std::uint64_t, AtStep> steps_;  // that some nodes have not started
  struct Reached {
    std::uint64_t step = 0;
    double at_s = 0, relative_error = 0;
    AtStep nodes;
  };
  std::optional<Reached> reached_;
};

}  // namespace starling::simulation
