#pragma once

#include <memory>
#include <span>

#include "consensus/execution/requirements.h"
#include "consensus/program/run_parameters.h"

namespace starling::execution {

// How a run follows from its settings:
//
//   settings, graph --make_mixing--> W --propose--> one NodeRecord per node --agree-->
//   RunParameters

// W by the weight rule of the settings. samples: one count per node.
MixingMatrix make_matrix(const Settings& settings, const Graph& graph,
                         std::span<const double> samples);
// The same for a schedule, whose links are in `graph`. schedule: null for a static graph.
Mixing make_mixing(const Settings& settings, const Graph& graph,
                   std::shared_ptr<const Schedule> schedule, std::span<const double> samples);

// What node `self` contributes to the agreement. With spectrum = "gossip" its interval is a bound
// that holds on any graph, until the nodes have estimated a better one (spectrum_estimate.h).
NodeRecord propose(const Settings& settings, const Mixing& mixing, const Constants& own,
                   NodeId self = 0);

// The parameters that follow from all records: the widest interval (least gap, least lambda_n), the
// largest K, the largest L and the smallest mu; then the step size (automatic_step.h). Equal
// records give equal bits on all nodes.
//
// Requires  records in ascending NodeId, one per node of the matrix.
// Errors    SettingsError naming the key: an unknown algorithm or mixer, or no stable step.
RunParameters agree(const Settings& settings, Mixing mixing, std::span<const NodeRecord> records);

// Whether an algorithm may keep its states across a switch: it is the same algorithm, and each node
// has the same weight in the mean. Otherwise it must start again from x.
bool keeps_invariants(const RunParameters& before, const RunParameters& after);

// Mix plan and step size for another interval, as agree() derives them.
Tuning tune(const Settings& settings, const RunParameters& parameters, const Spectrum& interval);

// The interval with the ends that the settings force.
//
// Errors    SettingsError if the interval is empty.
Spectrum forced(const Settings& settings, Spectrum found);

// The constants of n pi_i f_i, if the run averages nodes and not samples. The mean of all f_i does
// not change, and neither do its constants.
Constants scaled(const Constants& own, const Mixing& mixing, NodeId self);

// The local work of the settings in a cluster of this size.
LocalWork local_work(const Settings& settings, NodeId nodes);

// Throws if the keys of the local work contradict each other.
//
// Errors    SettingsError.
void require_local_work(const Settings& settings);

// A record with a relative rounding error in every figure, for simulated nodes.
NodeRecord rounded(NodeRecord record, double relative);

}  // namespace starling::execution
