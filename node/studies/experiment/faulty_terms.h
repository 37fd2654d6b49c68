#pragma once

#include <string>
#include <vector>

#include "consensus/execution/progress.h"
#include "node/studies/experiment/terms.h"

namespace starling::experiment {

// For each of the Terms, whether it has no estimate: it grows without limit, or is collinear.
//
// Requires  findings with a rank.
std::vector<bool> undetermined_terms(const Dataset& data, const Findings& found);

// The columns and levels that grow along the escape of a fit.
std::vector<std::string> separating_terms(const Dataset& data, const Column& escape);

// Names the columns and levels that cause this. Else the doubt of the fit, if it has one.
std::vector<std::string> term_warnings(const Dataset& data, const Findings& found);

// The warning of a fit, with the names of the columns that separate or are collinear.
std::string with_column_names(const std::string& warning, const Dataset& data,
                              const Progress& progress);

}  // namespace starling::experiment
