#pragma once

#include "node/data/data.h"

namespace starling::data {

// Gives each row its Dataset::fold. The rows of each class go to the folds in turn, in an order
// that changes from turn to turn. So each fold has the same mix of classes, and no pattern of the
// file meets the same fold again. A cluster stays whole.
//
// seed  another one on each node, or small hosts would all lack the same folds
void deal_folds(Dataset& data, std::uint32_t folds, std::uint64_t seed);

// The rows that this fold holds out, with their description.
Dataset rows_of_fold(const Dataset& data, std::uint32_t fold);

}  // namespace starling::data
