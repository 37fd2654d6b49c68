#pragma once

#include "tools/model/predictor.h"

namespace starling::tools {

// Prints how well the predictions fit the labels of the rows. Every row counts the same.
void print_evaluation(Predictor& predictor, const Dataset& rows, const Model& model, bool json);

}  // namespace starling::tools
