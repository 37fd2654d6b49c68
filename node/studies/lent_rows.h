#pragma once

#include <nlohmann/json_fwd.hpp>

#include "consensus/descent/scoring.h"
#include "node/data/data.h"

namespace starling::runtime {

// Arrays that Python lends to the library. The request names the buffers in its list "arrays". They
// must outlive the result, which never writes to them.

// Rows with the labels of a classifier as positions in "classes".
//
//   value or narrow     float64 or float32, row by row
//   row_begin, column   of sparse rows: uint64 and uint32, with ascending columns in each row
//   label, weight, fold float64
Dataset lent_rows(const nlohmann::json& request, void* const* buffers);

// From the arrays scores, label and weight, for the objective "kind" with its "keys".
Scoring lent_scores(const nlohmann::json& request, void* const* buffers);

}  // namespace starling::runtime
