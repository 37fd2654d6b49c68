#pragma once

#include <cstdint>

#include "modules.h"

namespace starling::objectives {

// No output of a run shows a site or a cell below these numbers. Sites that exchange keys refuse
// them by default.
inline constexpr std::uint64_t kLeastSiteRows = 10, kLeastCellRows = 3;

// The least sizes of what one node tells about its own rows. A site may raise them.
struct CellLimits {
  std::uint64_t rows = kLeastSiteRows;  // behind a mean
  std::uint64_t cell = kLeastCellRows;  // behind a count
  bool has_cells = false;               // a sum over only some rows could have smaller ones
};

}  // namespace starling::objectives
