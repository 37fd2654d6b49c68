#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "node/data/data.h"

namespace starling::data {

// partition_rows() for one file with times or clusters. A node forms risk sets and clusters only
// from its own rows, so `iid` deals out whole strata and clusters, and the model does not depend on
// the number of nodes. With any other rule, the share of each node becomes a stratum, as a site is.
//
// Errors  ConfigError: fewer such groups than nodes, or a rule that divides a cluster.
std::vector<std::vector<std::uint64_t>> partition_whole_groups(Dataset& data, std::string_view rule,
                                                               std::uint32_t nodes,
                                                               std::uint64_t seed);

}  // namespace starling::data
