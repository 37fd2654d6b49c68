#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "node/data/loaders/parts.h"

namespace starling::data {

// How NumPy stores one number.
struct NumberType {
  std::string_view descr;  // "<f8"
  std::size_t bytes;
  void (*convert)(const char* stored, std::size_t count, double* numbers);
  void (*convert_narrow)(const char* stored, std::size_t count, float* numbers);  // null: inexact

  static const NumberType* of(std::string_view descr);  // null: unknown
};

// What the header of an NPY or IDX file says about the numbers behind it.
struct StoredArray {
  std::string_view format;  // for messages
  const NumberType* type = nullptr;
  std::vector<std::uint64_t> shape;
  bool fortran_order = false;
  bool size_is_checked = false;  // the file has as many numbers as the shape says

  std::uint64_t rows() const { return shape.front(); }
  std::uint64_t columns() const;  // of all further dimensions; huge if that is too many to count
};

// Read the header. Errors: ConfigError with what was expected.
StoredArray npy_header(Source& source, bool any_type = false);  // an unknown type is null
StoredArray idx_header(Source& source);

// Reads the array whose header was just read. Positions count values in the order of the file. They
// must not go back unless the source can.
//
// Errors  ConfigError: a value that is not finite, or a file of another size.
class ArrayReader {
 public:
  ArrayReader(Source& source, const StoredArray& array);

  // At least one of `most` values; valid until the next call.
  std::span<const double> read(std::uint64_t position, std::uint64_t most);
  // Value is double, or float for a type that fits into it.
  template <class Value>
  void append(std::uint64_t position, std::uint64_t count, Array<Value>& values);
  template <class Value>
  void append_transposed(std::span<const RowChoice::Run> runs, Array<Value>& values);
  template <class Value>
  bool map(RowChoice::Run run, Array<Value>& values) const;  // false: another type, or unaligned
  void expect_end();

 private:
  std::uint64_t end() const { return begin_ + rows_ * columns_ * type_.bytes; }
  void read_bytes(std::uint64_t position, std::uint64_t count,
                  void* target = nullptr);  // or bytes_
  template <class Value>
  bool stores() const {
    return type_.descr == (sizeof(Value) == sizeof(float) ? "<f4" : "<f8");
  }
  template <class Value>
  void append_strip(std::span<const RowChoice::Run> runs, Array<Value>& values);
  template <class Value>
  void require_finite(std::uint64_t position, std::span<const Value> numbers) const;

  Source& source_;
  const StoredArray& array_;
  const NumberType& type_;
  std::uint64_t begin_, rows_, columns_;
  std::vector<char> bytes_;
  std::vector<double> numbers_;
};

// The number of columns of an array that serves as the rows of a data set.
std::uint64_t checked_columns(const Source& source, const StoredArray& array);

// Appends these rows of the array whose header was just read.
// Memory grows with the bytes that were read: a header cannot reserve any.
//
// may_map  with a store, a plain file of such values may be mapped instead of copied
// before_block  if there is one, the rows come in blocks, and it may take the earlier values away
// Errors   ConfigError: too many values, one that is not finite, or a file of another size.
template <class Value>
void append_rows(Source& source, const StoredArray& array, std::span<const RowChoice::Run> runs,
                 Array<Value>& values, bool may_map,
                 const std::function<void()>& before_block = {});

// All labels of an array with one dimension.
Array<double> read_labels(Source& source, const StoredArray& array, const DataStore& store);

}  // namespace starling::data
