#pragma once

#include <csv.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include <optional>
#include "node/data/loaders/loaders.h"

namespace starling::data {

// What the field of a table means.

// Whether the whole field is a finite number. A decimal comma is accepted on request, but no
// thousands separator.
bool parse_decimal(std::string_view field, bool decimal_comma, double& number);
// True (1) or False (0).
bool parse_truth(std::string_view field, double& number);
// Empty, NA, N/A, #N/A, nan, null, None, ? or .
bool is_missing(std::string_view field);
// A number, a truth value, or missing.
bool is_value(std::string_view field, bool decimal_comma);

// The field as UTF-8. Other bytes count as Windows-1252, which European spreadsheets write.
bool is_utf8(std::string_view field);
std::string to_utf8(std::string_view field);

// Finds numbers with an unclear decimal mark. In files whose separator is not a comma, "1,234" can
// mean 1.234 or 1234, and so can "1.234" next to "0,5".
class DecimalMarks {
 public:
  // Whether further numbers without a comma need no check.
  bool settled() const { return point_line_ > 0 && comma_line_ == 0 && !only_groups_; }
  // Takes a number of the file. Returns what is wrong, or nothing.
  std::string take(std::string_view field, std::uint64_t line);
  // After the last number: an example if all marks may be thousands separators, or nothing.
  std::string_view maybe_thousands() const { return only_groups_ ? example_ : std::string_view(); }

 private:
  std::uint64_t point_line_ = 0, comma_line_ = 0;  // of the first number with this mark
  bool only_groups_ = true;                        // all marks stand before exactly three digits
  std::string example_;
};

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

// Which fields of a table are used, and what for.
struct TableLayout {
  bool header = false;             // the first record has names
  std::vector<std::string> names;  // of all fields; empty without a header
  std::vector<std::size_t> features;
  std::optional<std::size_t> label;
  std::vector<std::string> notes;

  // What `ignore` accepts: "age", or "3" for a column without a name.
  std::string name(std::size_t field) const;
  std::string title(std::size_t field) const;  // column "age", or column 3
};

// Decides the layout from the first records.
//
// trained  for test data: the training data. Columns match by name if both have names, else by
//          number. The label column may be absent.
// Errors   ConfigError with the key or the line, and what to change.
TableLayout layout_of(const Records& records, const std::string& file, const TableOptions& options,
                      const Dataset* trained);

}  // namespace starling::data
