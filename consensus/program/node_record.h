#pragma once

#include <cstdint>

#include "modules.h"

namespace starling::program {

// What decides between Newton's method and L-BFGS, and between the routes of their sums. Of one
// node; after the nodes agree, the largest values. Work counts products.
struct ProblemSize {
  std::uint64_t dimension = 0, gradient_work = 0;
  std::uint64_t hessian_work = 0;  // kNoHessian if the objective has none
  bool sparse = false;             // most values of the rows are 0; after they agree: on all nodes
  bool lost_digits = false;        // as in Dataset; after they agree: on any node
  static constexpr std::uint64_t kNoHessian = std::uint64_t{1} << 62;
};

// The smoothness L and the strong convexity mu. Of one node's f_i; after the nodes agree, the
// largest L and the smallest mu. global_: those of the mean objective if known, else the same two.
struct Constants {
  double smoothness = 1, strong_convexity = 0;
  double global_smoothness = 1, global_strong_convexity = 0;
  ProblemSize size = {};
  double start_value = 0;      // |f_i| where the run began, and then the largest one; 0: unknown
  bool has_test_rows = false;  // after they agree: on any node
};

// What one node computes before a start and sends to all others. Rounding may differ between nodes,
// so all derive the run from the same n records.
struct NodeRecord {
  double gap_2 = 1, lambda_n = 0;  // the interval of W's spectrum
  int mixing_steps = 1;            // K
  Constants constants;             // of f_i
};

}  // namespace starling::program
