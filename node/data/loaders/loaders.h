#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "node/data/data.h"

namespace starling::data {

class Parts;
class ReadProgress;
class RowChoice;
struct DataFiles;

inline constexpr std::size_t kSourceBufferBytes = 256 * 1024;
inline constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";

// A column as its file has it. A list of numbers becomes one column for each: NAME[0], NAME[1], ...
struct StoredColumn {
  std::string name;
  std::size_t list_length = 0;  // 0: no such list
};

// One row of a table that is stored in binary. All three have an entry for each column.
struct BinaryRow {
  std::span<std::string_view> fields;  // a number has the text "0" unless it needs its own
  std::span<double> numbers;           // NaN for a text, and for what is not finite
  std::span<const std::uint8_t> needs_text;
};

// Reads a data file from its begin to its end: from disk, plain or compressed, or from memory.
//
// Errors  ConfigError that begins with the name of the file, also for a damaged stream.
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
  // The size, if fetch() reads at offset(), wherever that is.
  virtual std::optional<std::uint64_t> seekable_size() const { return {}; }
  virtual bool has_names() const { return false; }  // surely a table, with names in its first line
  virtual bool has_added_columns() const { return false; }  // whose place in the table is unknown
  virtual std::vector<std::string> categories() const { return {}; }  // that the file declares
  // The text of a binary table has only its first rows. The others follow here, valid until the
  // next call. False at the end.
  virtual bool has_binary_rows() const { return false; }
  virtual bool next_row(const BinaryRow&) { return false; }
  virtual std::vector<StoredColumn> stored_columns() const { return {}; }
  void show_progress_as(std::string file) { shown_name_ = std::move(file); }  // empty: not at all

  std::string_view peek();                           // the next bytes in the buffer, not consumed
  std::size_t read(void* target, std::size_t size);  // returns less than `size` only at the end
  void read_exactly(void* target, std::size_t size, std::string_view what);
  void skip(std::uint64_t size, std::string_view what) { go_to(offset_ + size, what); }
  void go_to(std::uint64_t offset, std::string_view what);  // back only with a seekable_size()
  bool line(std::string_view& line);  // the next line without its end; false at the end
  // What the next calls of line() will return without reading more, and valid until one of them
  // does.
  void append_buffered_lines(std::vector<std::string_view>& lines) const;
  void expect_end();
  // Counts a line without a row. A small gzip file could otherwise keep a reader busy for days.
  void skip_line(std::size_t bytes);

  [[noreturn]] void fail(const std::string& why) const;
  [[noreturn]] void fail_line(const std::string& why) const;  // with the number of the line

 protected:
  Source(std::string name, std::size_t buffer_bytes);
  virtual std::size_t fetch(char* target, std::size_t size) = 0;  // 0 at the end
  void count_as_read(std::size_t bytes);                          // beside what it fetches

 private:
  std::size_t fetch_and_count(char* target, std::size_t size);
  void find_line_end(std::string_view start);

  std::shared_ptr<ReadProgress> progress_;
  std::string name_, shown_name_, long_line_;
  std::vector<char> buffer_;
  std::size_t begin_ = 0, end_ = 0;
  std::uint64_t offset_ = 0, line_ = 0, skipped_ = 0;
  char line_end_ = '\n';
  bool jumped_ = false;  // the next read may be the only one at this place
};

// Errors  ConfigError if no real data would shrink so much.
void refuse_expansion(const Source& source, std::uint64_t packed, std::uint64_t unpacked);

// One parser per format. Labels are as in the file; load_dataset() numbers the classes. Memory
// grows with the bytes that were read: a header cannot reserve any.
//
// The result has only the rows that Parts::choice() wants. An outline also has all labels and row
// terms; a share has nothing but values.
//
// Errors  ConfigError with file, line or byte, and what was expected.

// Lines "label index:value ...", with ascending indices. '#' begins a comment. The indices count
// from 0 if the comment of scikit-learn says so, if one of them is 0, or if those of `trained` did.
Dataset parse_libsvm(Parts& parts, const DataStore& store = {}, const Dataset* trained = nullptr,
                     const TableOptions& options = {});
// Fields separated by ',', ';', tab, '|' or blanks. The labels are positions in `class_names`, or
// numbers. Categories are not encoded yet (categories.h).
//
// trained  for test data: the training data, whose columns are found by name
Dataset parse_csv(Parts& parts, const TableOptions& options, LabelKind kind,
                  const DataStore& store = {}, const Dataset* trained = nullptr);
// IDX: bytes with 2 to 4 dimensions, the first one for the rows. NPY: little-endian numbers in C or
// Fortran order. Their labels are in files of their own. NPZ: such arrays, or a sparse matrix.
Dataset parse_arrays(Parts& parts, const TableOptions& options = {}, const DataStore& store = {},
                     const Dataset* trained = nullptr);

inline constexpr std::string_view kLabelColumn = "label=";  // in the place of a label file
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
// "looks like HDF5: ..." for a file that begins so; empty for a format that Starling reads.
std::string foreign_format(std::string_view start);
// LIBSVM has "index:value" behind the label, or only labels. Any other text is a table.
bool is_libsvm(std::string_view start);
bool is_idx(std::string_view start);
bool is_npy(std::string_view start);
bool is_npz(std::string_view start);

// As load_dataset(). `trained` as for parse_csv(); the labels are then classes of `trained`.
//
// sink  as Parts::sink; it gets the rows with encoded categories
Dataset load_rows(const std::string& file, const std::string& labels, LabelKind kind,
                  const DataStore& store, TableOptions options, const Dataset* trained,
                  std::function<void(Dataset)> sink = {});

// As load_test_set(), for a file that need not fit into memory. `visit` gets its rows in blocks,
// with their offsets. The result has all labels, the other terms of the rows, gaps and notes, and
// one empty column. A mistake may show only after the last block.
Dataset visit_test_set(const std::string& file, const std::string& labels, const Dataset& trained,
                       std::string_view rule, const TableOptions& options,
                       const std::function<void(const Dataset&)>& visit);

// A dense data set with these values, row by row.
Dataset dense_rows(Array<double> values, std::uint64_t columns);

}  // namespace starling::data
