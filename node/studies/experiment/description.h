#pragma once

#include "node/files/run_folder.h"
#include "node/studies/experiment/study.h"

namespace starling::experiment {

// Writes description.json, the descriptive table of all rows and of this node's own rows
// (docs/reference/studies.md). It is no part of the model, which travels further. It hides what
// Concealment says, and means have three digits, so that two such tables do not give the row by
// which they differ.
//
// Without a portrait of the rows, it removes the file.
//
// Errors  RunError with path and reason.
void write_description(const NodeFolder& folder, const Dataset& data, const Study& study,
                       NodeId node);

}  // namespace starling::experiment
