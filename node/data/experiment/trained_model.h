#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "consensus/execution/progress.h"
#include "node/data/experiment/experiment.h"
#include "node/data/experiment/model_tensors.h"

namespace starling::experiment {

// The x of a network whose batch normalization keeps the statistics of one node, with these.
std::vector<double> with_own_statistics(const ObjectiveSettings& settings,
                                        const LocalObjective& local, std::vector<double> x);

// The model that x stands for, without rows, steps and figures of the run.
//
// local   the rows of the node: batch normalization with the statistics of one node needs them
// x       empty: only the description and the scaling
// Errors  as the objective.
Model trained_model(const Config& config, const Experiment& experiment, const LocalObjective& local,
                    const std::vector<double>& x);

// Writes the model of a run that ended with this progress.
//
// members  the nodes of the last view
// ending   from node/files/ending.h
// records  Model::records
// Errors   RunError with path and reason; errors of the objective.
template <class Real>
void write_trained_model(const std::string& path, const Config& config,
                         const Experiment& experiment, const LocalObjective& local,
                         std::span<const Real> x, const Progress& progress,
                         std::span<const std::uint32_t> members, std::string_view ending,
                         const std::string& failure = {}, const std::string& records = {});

// Reads a model and checks that its tensors fit its objective, its settings, columns and classes.
//
// Errors  RunError with path and reason.
Model load_model(const std::string& path);

// The model of sites with their own files has rounded means and deviations, and the x for those.
// Changes that x into the one for the scaling of these rows. Returns whether it has.
//
// path  of the model file from which x comes
bool undo_rounding(const std::string& path, const Config& config, const Dataset& data,
                   std::vector<double>& x);

// Replaces `x`, the usual start point of a run, by that of a model (shared.objective.start).
// Columns and classes match by name if both have names, else by number. New ones start at 0.
//
// Requires  a model of load_model().
// Errors    ConfigError with the key: the model has another objective, other layers, or no such
//           column.
void start_from(const Model& model, const Config& config, const Dataset& data,
                std::vector<double>& x);

}  // namespace starling::experiment
