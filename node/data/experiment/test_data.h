#pragma once

#include "node/data/experiment/experiment.h"

namespace starling::experiment {

// local.test_data. With {id}, each node has a file of its own. Otherwise all nodes that name it
// read the same one, and a process that runs all nodes gives it to the first.

bool has_test_file_per_node(const Config& config);

// The rows of this node, read and scaled like those of the experiment; nothing without the key.
//
// Errors  ConfigError with the key and the file: also for an objective that predicts nothing.
std::optional<Dataset> read_test_data(const Config& config, const Experiment& experiment,
                                      std::uint32_t node);
// The part of these errors that shows before the hosts have agreed on their columns.
void require_test_file(const Config& config, const Experiment& experiment, std::uint32_t node);

// For the objective of this node, which must outlive the result.
TestRows test_rows_of(const Config& config, const Experiment& experiment, std::uint32_t node,
                      const LocalObjective& local);

}  // namespace starling::experiment
