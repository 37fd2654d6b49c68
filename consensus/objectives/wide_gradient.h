#pragma once

#include "consensus/objectives/row_loss.h"
#include "consensus/objectives/rows.h"

namespace starling::objectives {

// Below this, x and the gradient fit into the L2 cache together.
inline constexpr std::uint64_t kLeastWideColumns = 1 << 15;

inline bool has_wide_rows(const DataRows& rows) {
  return rows.sparse() && rows.columns() >= kLeastWideColumns;
}

// Value and gradient as in linear_derivatives(), for sparse rows with many columns and one output.
//
// Cost      16 bytes per column and thread.
void wide_gradient(const DataRows& rows, RowLoss loss, double l2,
                   const starling_derivatives& wanted);

}  // namespace starling::objectives
