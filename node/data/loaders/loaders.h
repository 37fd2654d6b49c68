#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "node/data/data.h"

namespace starling::data {

// Reads a data file from its begin to its end: from disk, plain or gzip, or from memory.
//
// Errors  ConfigError that begins with the name of the file, also for a damaged gzip stream.
class Source {
 public:
  static std::unique_ptr<Source> open(const std::string& file);
  static std::unique_ptr<Source> memory(std::string name, std::string_view bytes);
  virtual ~Source() = default;
  Source(const Source&) = delete;
  Source& operator=(const Source&) = delete;

  const std::string& name() const { return name_; }
  std::uint64_t offset() const { return offset_; }     // bytes read so far
  std::uint64_t line_number() const { return line_; }  // of the last line, from 1

  // The path of an uncompressed file, else empty.
  virtual std::string plain_file() const { return {}; }

  std::string_view peek();                           // the next bytes in the buffer, not consumed
  std::size_t read(void* target, std::size_t size);  // returns less than `size` only at the end
  void read_exactly(void* target, std::size_t size, std::string_view what);
  bool line(std::string_view& line);  // the next line without its end; false at the end
  void expect_end();
  // Counts a line without a row. A small gzip file could otherwise keep a reader busy for days.
  void skip_line(std::size_t bytes);

  [[noreturn]] void fail(const std::string& why) const;
  [[noreturn]] void fail_line(const std::string& why) const;  // with the number of the line

 protected:
  Source(std::string name, std::size_t buffer_bytes);
  virtual std::size_t fetch(char* target, std::size_t size) = 0;  // 0 at the end

 private:
  void find_line_end(std::string_view start);

  std::string name_, long_line_;
  std::vector<char> buffer_;
  std::size_t begin_ = 0, end_ = 0;
  std::uint64_t offset_ = 0, line_ = 0, skipped_ = 0;
  char line_end_ = '\n';
};

// One parser per format. Labels are as in the file; load_dataset() numbers the classes. Memory
// grows with the bytes that were read: a header cannot reserve any.
//
// Errors  ConfigError with file, line or byte, and what was expected.

// Lines "label index:value ...", with ascending indices. '#' begins a comment. The indices count
// from 0 if the comment of scikit-learn says so, if one of them is 0, or if those of `trained` did.
Dataset parse_libsvm(Source& source, const DataStore& store = {}, const Dataset* trained = nullptr);
// Fields separated by ',', ';', tab, '|' or blanks. The labels are positions in `class_names`, or
// numbers. Categories are not encoded yet (categories.h).
//
// trained  for test data: the training data, whose columns are found by name
Dataset parse_csv(Source& source, const TableOptions& options, LabelKind kind,
                  const DataStore& store = {}, const Dataset* trained = nullptr);
// Bytes with 2 to 4 dimensions, the first one for the rows. No labels.
Dataset parse_idx(Source& source, const DataStore& store = {});
// Little-endian float32, float64, int32, int64 or uint8, in C or Fortran order. No labels.
Dataset parse_npy(Source& source, const DataStore& store = {});
// Labels: one dimension.
Array<double> parse_idx_labels(Source& source, const DataStore& store = {});
Array<double> parse_npy_labels(Source& source, const DataStore& store = {});

inline constexpr std::uint64_t kMaxColumns = 100'000'000;

// Whether all of `text` is a finite number. A '+' in front is accepted.
bool parse_number(std::string_view text, double& number);
// `text` for an error message: quoted, at most 40 bytes, nothing unprintable.
std::string in_quotes(std::string_view text);
// A name in double quotes, and the first of many names, separated by commas.
std::string double_quoted(std::string_view name);
std::string double_quoted(const std::vector<std::string>& names);
// "1 row", "2 rows".
std::string counted(std::uint64_t number, std::string_view what);
// "more than N values", and a hint to use local.data_store if that helps.
std::string too_many(const DataStore& store);
// "looks like Parquet: ..." for a file that begins so; empty for a format that Starling reads.
std::string foreign_format(std::string_view start);
bool is_idx(std::string_view start);
bool is_npy(std::string_view start);

// As load_dataset(). `trained` as for parse_csv(); the labels are then classes of `trained`.
Dataset load_rows(const std::string& file, const std::string& labels, LabelKind kind,
                  const DataStore& store, TableOptions options, const Dataset* trained);

// A dense data set with these values, row by row.
Dataset dense_rows(Array<double> values, std::uint64_t columns);

}  // namespace starling::data
