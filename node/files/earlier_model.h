#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "modules.h"

namespace starling::files {

enum class EarlierModels : std::uint8_t { all, one };  // that a folder keeps

// Makes the file `fresh` the model.safetensors in the folder of a node. The earlier one stays under
// another name if it is finished or has more steps, and the function returns that path. The name
// has the time at which the model was written. tools/launcher/earlier_model.py has the same rules.
//
// continues  this run began where an earlier one has stopped, so its finished model replaces that
//            one
// keeps      one: the earlier model replaces earlier-model.safetensors, but only if its own run has
//            said `one`, too. An unfinished model does not replace one with more steps.
// Errors     RunError with path and reason.
std::optional<std::string> replace_model(const std::string& node_folder, const std::string& fresh,
                                         bool continues, EarlierModels keeps);

// The steps of model.safetensors in the folder of a node, if it is unfinished.
std::optional<std::uint64_t> unfinished_step(const std::string& node_folder);

}  // namespace starling::files
