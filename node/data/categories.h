#pragma once

#include <string>
#include <vector>

#include "node/data/data.h"

namespace starling::data {

// A table is first read with one value for each variable: a number, or the position of a level.
// When the levels of all hosts are known, each category becomes indicators.

inline constexpr std::size_t kMaxLevels = 100'000;

// Sorts the levels of each category, without duplicates, and puts its reference first.
//
// Errors  ConfigError: too many levels, two that differ only in case or blanks, or an unknown
//         reference.
void settle_levels(TableForm& form, const TableOptions& options, const std::string& place);

// Gives the rows the order and the indicators of these variables, which match by name.
//
// Requires  the same names and roles as in data.form.
// Errors    ConfigError: an unknown level, no term at all, or too many values.
void encode_categories(Dataset& data, const std::vector<Variable>& variables);

// Moves offset and weight from the last columns to their own arrays.
//
// means  of all columns over all hosts; only read if there are weights
void split_row_terms(Dataset& data, const std::vector<double>& means);

}  // namespace starling::data
