#pragma once

#include <string>
#include <vector>

#include "node/data/statistics.h"

namespace starling::data {

// Whether the values of a column differ at most by rounding, as 0.3 and 0.1 + 0.2 do.
bool is_constant(double mean, double deviation);

// Names the columns of a table that are constant, or almost so, and levels that look alike.
std::vector<std::string> column_notes(const Dataset& data, const Statistics& statistics);

// Names the columns in which the table of one host is far from the other hosts. It uses only what
// this host knows anyway.
//
// own          encoded, but not scaled
// pooled_rows  behind `pooled`; they may lack the own rows
std::vector<std::string> unit_notes(const Dataset& own, std::uint32_t node,
                                    const Statistics& pooled, std::uint64_t pooled_rows);

}  // namespace starling::data
