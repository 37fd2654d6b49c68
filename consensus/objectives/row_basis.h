#pragma once

#include <cstdint>
#include <vector>

#include "consensus/objectives/rows.h"

namespace starling::objectives {

// A full basis makes the rows dense, and a Hessian three times as expensive. Beyond this width, a
// basis mixes only the few columns that almost depend on others.
inline constexpr std::uint64_t kMostFullBasisColumns = 512;

// A basis B of the columns (starling_derivatives). Its column k is plain if it only scales column k
// of a row, and else mixed. Products cost time only for the mixed ones.
class RowBasis {
 public:
  // matrix  columns x columns, row by row
  RowBasis(const double* matrix, std::size_t columns);

  const std::vector<std::uint32_t>& mixed() const { return mixed_; }  // ascending
  const double* mixed_column(std::size_t position) const { return &values_[position * columns_]; }
  bool mixes(std::size_t k) const { return scales_[k] == 0; }
  double scale(std::size_t k) const { return scales_[k]; }  // of a plain column, else 0

  void project(const double* a, double* result) const;  // B^T a
  void combine(const double* v, double* result) const;  // B v

 private:
  std::size_t columns_;
  std::vector<std::uint32_t> mixed_;
  std::vector<double> scales_, values_;
};

// Writes all values of a row, with its shift.
void write_dense(const DataRows& rows, std::uint64_t row, double* values);

// Single rows as dense vectors, in a basis unless that is null.
class DenseRows {
 public:
  DenseRows(const DataRows& rows, const double* basis);

  const double* at(std::uint64_t row);  // valid until the next call
  // For rows in an order that the processor cannot foresee.
  void prefetch(std::uint64_t row) const;

 private:
  const DataRows& rows_;
  std::vector<RowBasis> basis_;  // one, or none
  std::vector<double> dense_, projected_;
};

// The sum of weight v v^T over many vectors, in blocks that stay in the cache.
class OuterProducts {
 public:
  explicit OuterProducts(std::size_t size);

  void add(double weight, const double* v);
  // The lower triangle, in rows of gram_stride(size).
  std::vector<double> finish();

 private:
  static constexpr std::size_t kBlock = 64;
  void flush();

  const std::size_t size_;
  std::size_t count_ = 0;
  std::vector<double> vectors_, weights_, strip_, sum_;
};

}  // namespace starling::objectives
