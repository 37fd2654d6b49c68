#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "node/data/loaders/npz.h"

namespace starling::data {

// A sparse matrix as scipy.sparse.save_npz() writes it: CSR, CSC or COO.
//
// Errors  ConfigError with the file: another format, or arrays that do not fit together.
class ScipyMatrix {
 public:
  static bool is_in(const Npz& archive);
  static bool owns(const std::string& array);  // whether such an array is a part of the matrix

  explicit ScipyMatrix(const Npz& archive);

  std::uint64_t rows() const { return rows_; }
  std::uint64_t columns() const { return columns_; }
  std::uint64_t entries() const { return entries_; }
  // Appends these rows with ascending columns. Entries at the same place add up, as in SciPy.
  void append_rows(std::span<const RowChoice::Run> runs, Dataset& data) const;

 private:
  Array<double> read_begins(std::uint64_t lines, const DataStore& store) const;
  void copy_rows(std::span<const RowChoice::Run> runs, Dataset& data) const;
  void gather_rows(std::span<const RowChoice::Run> runs, Dataset& data) const;
  void order_rows(std::uint64_t first, Dataset& data) const;
  void require_room(std::uint64_t values, const DataStore& store) const;

  const Npz& archive_;
  std::string format_;
  std::uint64_t rows_ = 0, columns_ = 0, entries_ = 0;
};

}  // namespace starling::data
