#pragma once

#include <nlohmann/json.hpp>

#include "node/experiment/experiment.h"
#include "node/files/model.h"

namespace starling::experiment {

// Removes from a linear model and from its metadata `fit` what Concealment does not allow. The list
// fit["hidden"] then says what is missing, and why.
void conceal_fit(const Settings& settings, const Experiment& experiment, Model& model,
                 nlohmann::json& fit);

}  // namespace starling::experiment
