#pragma once

#include "node/contacts/record_sum.h"

namespace starling::contacts {

// A better record of this node, or nothing if its present one is accurate at the model.
//
// Errors  as the objective.
std::optional<std::string> better_record(const OwnLoss& own, const RecordSum& sum);

}  // namespace starling::contacts
