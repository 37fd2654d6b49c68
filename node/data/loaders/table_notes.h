#pragma once

#include <span>
#include <string>
#include <string_view>

#include "node/data/data.h"

namespace starling::data {

inline constexpr const char* kTotalRemark =
    "has a row that looks like a total, and was read as data";

// Warns of parts of a table that are probably no data: a column that numbers the rows, and a first
// or last row with the sums of the others.
//
// Requires  data whose categories are not encoded yet.
void note_suspicious_parts(Dataset& data);

// "Total", "Sum" and the like.
bool names_a_total(std::string_view field);

// Adds a note and a remark if these durations look like dates.
//
// has_entry  only their differences count, so any even scale of days or years is right
void note_dates(Dataset& data, const std::string& title, std::span<const double> times,
                bool has_entry);

}  // namespace starling::data
