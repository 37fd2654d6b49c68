#pragma once

#include <cstdint>
#include <vector>

#include "modules.h"

namespace starling::objectives {

// The factors a of one row of a sparse matrix, given the factors v_j of the items:
//
//   minimize  1/2 sum_j (a . v_j - r_j)^2 + l2/2 |a|^2     over the known ratings r_j of the row
//
// Among several minimizers it takes the one of smallest norm.
struct RowFactors {
  std::vector<std::uint64_t> items;  // with a known rating
  std::vector<double> ratings;
  // Results of fit(): a; and a . v_j - r_j for each rating, followed by sqrt(l2) a.
  std::vector<double> factors, residual;

  // Shapes  v: items x rank, row by row.
  // Cost    one QR decomposition of items x rank
  void fit(const double* v, std::uint64_t rank, double l2);
};

}  // namespace starling::objectives
