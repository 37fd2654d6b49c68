#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "topology/gossip_time.h"

namespace starling::topology {

inline constexpr NodeId kMostTableNodes = 256;  // to measure them takes a quarter of an hour
inline constexpr double kBytesPerMbit = 125e3;

// The table of links is a CSV file with one row for each pair and direction. Delays are one way.
//
//   # starling links 1
//   from,to,delay_ms,mbit_per_s
//   0,1,20.3,94.1
//   1,0,20.3,12.5
//   0,2,none,none        these two cannot connect
std::string write_link_table(const Links& links);

// Also reads what a spreadsheet makes of it: any order of rows and columns, more columns, quotes,
// semicolons or tabs, decimal commas, UTF-16. One row of a pair holds for both directions.
// Errors    GraphError "cell C7: ...", or with the pair that has no row.
Links read_link_table(std::string_view bytes);

// The groups of nodes that are near each other, in the order of their lowest nodes. Chains of short
// delays connect a region, and any delay between two regions is at least three times as long.
std::vector<std::vector<NodeId>> regions_of(const Links& links);

// "delay 20.3 ms, 94.1 Mbit/s".
std::string describe_link(double delay_s, double bytes_per_second);

}  // namespace starling::topology
