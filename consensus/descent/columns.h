#pragma once

#include <algorithm>
#include <cmath>
#include <cstddef>

#include "consensus/kernels/row_blocks.h"
#include "topology/dense.h"

namespace starling::descent {

// All nodes must compute the same step from the same sum. So this module uses Eigen only entry by
// entry, and these functions for sums: their order does not depend on the processor.

using Index = Eigen::Index;

inline double inner(const double* a, const double* b, Index size) {
  double sum = 0;
  row_blocks().dots(&a, 1, static_cast<std::size_t>(size), b, &sum);
  return sum;
}

// A wide model has vectors of many megabytes. A temporary one costs more than its arithmetic, so
// long vectors are worked through in pieces that stay in the cache.
inline constexpr Index kPieceValues = 2048;
using Piece = Eigen::Matrix<double, Eigen::Dynamic, 1, Eigen::ColMajor, kPieceValues>;

// The sum of part(first, count) over the pieces of a vector.
template <class Part>
double sum_of_pieces(Index size, const Part& part) {
  double sum = 0;
  for (Index first = 0; first < size; first += kPieceValues)
    sum += part(first, std::min(kPieceValues, size - first));
  return sum;
}

// Of two vectors or expressions. An expression is never stored as a whole.
template <class A, class B>
double inner(const Eigen::MatrixBase<A>& a, const Eigen::MatrixBase<B>& b) {
  return sum_of_pieces(a.size(), [&](Index first, Index count) {
    const Eigen::Ref<const Piece> u = a.segment(first, count), v = b.segment(first, count);
    return inner(u.data(), v.data(), count);
  });
}

// y += factor x
inline void add_multiple(double factor, const double* x, Index size, double* y) {
  row_blocks().add(&x, 1, static_cast<std::size_t>(size), &factor, y);
}
inline void add_multiple(double factor, const Column& x, Column& y) {
  add_multiple(factor, x.data(), x.size(), y.data());
}

inline double largest_entry(const Column& v) { return v.size() > 0 ? v.cwiseAbs().maxCoeff() : 0; }

// |v|, also where its square is out of range.
inline double length_of(const Column& v) {
  const double square = inner(v, v);
  if (std::isnormal(square)) return std::sqrt(square);
  const double unit = largest_entry(v);
  return unit > 0 ? unit * std::sqrt(inner(v / unit, v / unit)) : 0;
}

// A symmetric matrix is stored as the rows of its lower triangle.
inline Index packed_size(Index d) { return d * (d + 1) / 2; }
inline Index packed_at(Index i, Index j) { return i < j ? packed_size(j) + i : packed_size(i) + j; }

inline Column packed_diagonal(const Column& matrix, Index d) {
  Column diagonal(d);
  for (Index j = 0; j < d; ++j) diagonal[j] = matrix[packed_at(j, j)];
  return diagonal;
}

// The lower triangle of a d x d matrix that is stored row by row.
inline Column packed_from(const Eigen::Ref<const Column>& square, Index d) {
  Column packed(packed_size(d));
  for (Index i = 0; i < d; ++i)
    packed.segment(packed_size(i), i + 1) = square.segment(i * d, i + 1);
  return packed;
}

inline Column packed_product(const Column& matrix, const Column& v) {
  Column product = Column::Zero(v.size());
  for (Index i = 0; i < v.size(); ++i) {
    const double* const row = &matrix[packed_size(i)];
    product[i] = inner(row, v.data(), i + 1);
    add_multiple(v[i], row, i, product.data());
  }
  return product;
}

// A <- diag(s) A diag(s)
inline void scale_packed(Eigen::Ref<Column> matrix, const Column& s) {
  for (Index i = 0; i < s.size(); ++i) {
    auto row = matrix.segment(packed_size(i), i + 1);
    row = (row * s[i]).cwiseProduct(s.head(i + 1));
  }
}

}  // namespace starling::descent
