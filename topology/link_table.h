#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "topology/links.h"

namespace starling::topology {

inline constexpr double kBytesPerMbit = 125e3;

// The table of links is a CSV file with one row for each pair and direction. Delays are one way.
//
//   # starling links 2
//   from,to,delay_ms,mbit_per_s
//   0,1,20.3,94.1
//   1,0,20.3,12.5
//   0,2,none,none        these two cannot connect
//   0 1,others,,20       the line that these two share, outward
//   others,0 1,,50       and inward
//
// Format 1 has no lines, and no absent node.
std::string write_link_table(const Links& links);

// Also reads what a spreadsheet makes of it: any order of rows and columns, more columns, quotes,
// semicolons or tabs, decimal commas, UTF-16. One row of a pair or a line holds for both
// directions. A node without any row is absent.
// Errors    GraphError "cell C7: ...", or with the pair that has no row.
Links read_link_table(std::string_view bytes);

// The groups of nodes that are near each other, in the order of their lowest nodes. Chains of short
// delays connect a region, and any delay between two regions is at least three times as long.
std::vector<std::vector<NodeId>> regions_of(const Links& links);

// The groups of two or more nodes that stand out at any scale, by their delays or by their rates.
std::vector<NodeSet> near_groups(const Links& links);

// "0 1 5".
std::string listed(const std::vector<NodeId>& nodes);
// "20 Mbit/s out, 50 Mbit/s in".
std::string describe_line(const Line& line);
// "delay 20.3 ms, 94.1 Mbit/s".
std::string describe_link(double delay_s, double bytes_per_second);

}  // namespace starling::topology
