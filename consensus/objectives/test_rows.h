#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "consensus/objectives/starling_objective.h"
#include "modules.h"

namespace starling::objectives {

// The rows of one node that no fit uses, and on which the final model is measured.
struct TestRows {
  starling_data data{};  // scaled like the rows of the objective; it may have no rows
  // Of all rows and outputs, with their offsets. It keeps the rows alive.
  std::function<std::vector<double>(const std::vector<double>& x)> scores;
  bool has_loss = true;                          // false: the scores of a network are no logits
  std::uint64_t digest = 0;                      // equal on nodes that have the same rows
  std::uint64_t least_rows = 0, least_cell = 0;  // behind a figure; 0: this node has no limit
  std::vector<std::string> classes, notes;       // the second for the log
};

}  // namespace starling::objectives
