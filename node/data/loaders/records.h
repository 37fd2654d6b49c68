#pragma once

#include <csv.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "node/data/loaders/fields.h"

namespace starling::data {

using Fields = std::vector<std::string_view>;
using Record = std::vector<std::string>;

// Splits lines into fields, without quotes and outer blanks (RFC 4180). libcsv reads the lines that
// have quotes. The others need no library, and splitting them is three times as fast.
class Splitter {
 public:
  enum class State {
    complete,
    open,   // a quoted field continues on the next line
    wrong,  // a quote at a wrong place
  };

  explicit Splitter(char separator);
  ~Splitter();
  Splitter(const Splitter&) = delete;
  Splitter& operator=(const Splitter&) = delete;

  // The fields are valid until the next call, and as long as `line`.
  State take(std::string_view line, Fields& fields);

 private:
  static void end_field(void* text, std::size_t size, void* self);
  static void end_record(int, void* self);

  const char separator_;
  csv_parser parser_{};
  bool open_ = false, ended_ = false;
  std::string text_;               // of all fields of a record with quotes
  std::vector<std::size_t> ends_;  // of each field in text_
};

// The records of a CSV file, without empty ones. The first lines decide which separator it has.
//
// Errors  ConfigError with the line.
class Records {
 public:
  explicit Records(Source& source);

  char separator() const { return separator_; }
  bool decimal_comma() const { return separator_ != ','; }
  // The first records. All other records should have `width` fields, as most of these have.
  const std::vector<Record>& sample() const { return sample_; }
  std::size_t width() const { return width_; }

  bool next(Fields& fields);                    // begins with the first record; false at the end
  std::uint64_t line() const { return line_; }  // where the last record begins, from 1
  // Refuses a record whose number of fields is not `width`.
  void require_width(const Fields& fields) const;
  [[noreturn]] void fail(const std::string& why) const;  // with line()

 private:
  void read_first_lines();
  void choose_separator();
  bool next_line(std::string_view& line);

  Source& source_;
  std::vector<std::string> first_lines_;
  std::size_t next_ = 0;  // of first_lines_
  std::uint64_t line_ = 0, reached_ = 0;
  char separator_ = 0;
  std::unique_ptr<Splitter> splitter_;
  std::vector<Record> sample_;
  std::size_t width_ = 0;
};

// Names separated by commas, as in `columns = "age, weight"`. A name with a comma needs quotes.
//
// Errors  ConfigError with the key.
std::vector<std::string> split_names(std::string_view key, const std::string& names);

}  // namespace starling::data
