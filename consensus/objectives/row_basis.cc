#include "consensus/objectives/row_basis.h"

#include <algorithm>

namespace starling::objectives {

RowBasis::RowBasis(const double* matrix, std::size_t columns) : columns_(columns) {
  for (std::size_t k = 0; k < columns; ++k) scales_.push_back(matrix[k * columns + k]);
  for (std::size_t j = 0; j < columns; ++j)
    for (std::size_t k = 0; k < columns; ++k)
      if (j != k && matrix[j * columns + k] != 0) scales_[k] = 0;
  for (std::uint32_t k = 0; k < columns; ++k) {
    if (!mixes(k)) continue;
    mixed_.push_back(k);
    for (std::size_t j = 0; j < columns; ++j) values_.push_back(matrix[j * columns + k]);
  }
}

void RowBasis::project(const double* a, double* result) const {
  for (std::size_t k = 0; k < columns_; ++k) result[k] = scales_[k] * a[k];
  for (std::size_t m = 0; m < mixed_.size(); ++m)
    result[mixed_[m]] = dot_in_order(a, mixed_column(m), columns_);
}

void RowBasis::combine(const double* v, double* result) const {
  for (std::size_t k = 0; k < columns_; ++k) result[k] = scales_[k] * v[k];
  for (std::size_t m = 0; m < mixed_.size(); ++m)
    add_scaled(result, v[mixed_[m]], mixed_column(m), columns_);
}

void write_dense(const DataRows& rows, std::uint64_t row, double* values) {
  if (rows.narrow()) {
    rows.values(row, values);
    return;
  }
  std::fill_n(values, rows.columns(), 0.0);
  rows.add(row, 1, values);
  if (rows.data().shift) add_scaled(values, -1, rows.data().shift, rows.columns());
}

DenseRows::DenseRows(const DataRows& rows, const double* basis)
    : rows_(rows), dense_(rows.columns()), projected_(rows.columns()) {
  if (basis) basis_.emplace_back(basis, rows.columns());
}

const double* DenseRows::at(std::uint64_t row) {
  if (rows_.sparse()) write_dense(rows_, row, dense_.data());
  const double* const values = rows_.sparse() ? dense_.data() : rows_.values(row, dense_.data());
  if (basis_.empty()) return values;
  basis_[0].project(values, projected_.data());
  return projected_.data();
}

void DenseRows::prefetch(std::uint64_t row) const {
  constexpr std::uint64_t kValuesPerLine = 8, kMostValues = 64;
  if (rows_.sparse() || rows_.narrow()) return;
  const std::uint64_t count = std::min(rows_.columns(), kMostValues);
  for (std::uint64_t k = 0; k < count; k += kValuesPerLine)
    __builtin_prefetch(rows_.values(row) + k);
  __builtin_prefetch(rows_.values(row) + count - 1);
}

OuterProducts::OuterProducts(std::size_t size)
    : size_(size),
      vectors_(kBlock * size),
      weights_(kBlock),
      strip_(kBlock * kGramScratch),
      sum_(size * gram_stride(size)) {}

void OuterProducts::add(double weight, const double* v) {
  if (weight == 0 || size_ == 0) return;
  std::copy_n(v, size_, &vectors_[count_ * size_]);
  weights_[count_] = weight;
  if (++count_ == kBlock) flush();
}

void OuterProducts::flush() {
  if (count_ > 0)
    row_blocks().gram(vectors_.data(), count_, size_, weights_.data(), strip_.data(), sum_.data());
  count_ = 0;
}

std::vector<double> OuterProducts::finish() {
  flush();
  return std::move(sum_);
}

}  // namespace starling::objectives
