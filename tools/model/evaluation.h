#pragma once

#include "tools/model/predictions.h"

namespace starling::tools {

// Prints how well the predictions fit the labels of the rows. Every row counts the same.
void print_evaluation(Predictions& predictions, const Dataset& rows, const Model& model, bool json);

}  // namespace starling::tools
