#pragma once

#include <cstddef>

#include "modules.h"

namespace starling::kernels {

// C = S + A B, for the layers of a network.
//
//   A(i, k) = a[a_row[i] + a_column[k]]    a matrix, its transpose, or the patches of an image
//   B(k, j) = b[k b_row + j b_column]
//   S(i, j) = s[i s_row + j]               s = c adds to C; s_row = 0 repeats a bias; null: 0
//   C(i, j) = c[i c_row + j]
//
// Shapes    i < rows, k < inner, j < columns; inner is at least 1.
// Requires  C overlaps neither A nor B.
template <class Real>
struct MatrixProduct {
  std::size_t rows, inner, columns;
  const Real* a;
  const std::size_t *a_row, *a_column;
  const Real* b;
  std::size_t b_row, b_column;
  const Real* s;
  std::size_t s_row;
  Real* c;
  std::size_t c_row;
};

inline constexpr std::size_t kProductsPerWork = 8;  // in the unit of team.h

// Multiplies on the threads of the team. Each entry adds its products in a fixed order. Unlike in
// the mixing kernel, its bits depend on whether the processor fuses a product and a sum.
template <class Real>
void multiply_matrices(const MatrixProduct<Real>& product);

}  // namespace starling::kernels
