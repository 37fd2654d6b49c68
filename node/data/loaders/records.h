#pragma once

#include <csv.h>

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "node/data/loaders/fields.h"
#include "node/data/loaders/lines_ahead.h"

namespace starling::data {

using Fields = std::vector<std::string_view>;
using Record = std::vector<std::string>;

inline constexpr std::size_t kSampleLines = 40;  // that decide about the form of a table

std::string_view trimmed(std::string_view text);  // without outer blanks and tabs

// Splits lines into fields, without quotes and outer blanks (RFC 4180). libcsv reads the lines that
// have quotes. The others need no library, and splitting them is three times as fast. The separator
// ' ' stands for any number of blanks.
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
  std::string_view with_single_blanks(std::string_view line);
  static void end_field(void* text, std::size_t size, void* self);
  static void end_record(int, void* self);

  const char separator_;
  csv_parser parser_{};
  bool open_ = false, ended_ = false;
  std::string spaced_;
  std::string text_;               // of all fields of a record with quotes
  std::vector<std::size_t> ends_;  // of each field in text_
};

// The records of a CSV file, without titles. The first lines decide which separator it has.
//
// Errors  ConfigError with the line.
class Records {
 public:
  // single  the form of a model that reads one column, in which a comma may separate nothing
  explicit Records(Source& source, const TableForm* single = nullptr);

  char separator() const { return separator_; }
  bool decimal_comma() const { return decimal_comma_; }
  bool has_quotes() const;                        // in the first lines
  std::size_t titles() const { return titles_; }  // records above the table
  // The first records. All other records should have `width` fields, as most of these have.
  const std::vector<Record>& sample() const { return sample_; }
  std::size_t width() const { return width_; }

  // The fields that must be valid. Fewer are faster.
  enum class Wanted { all, ends, first };
  // Begins with the first record of the table; false at the end.
  bool next(Fields& fields, bool also_blank = false, Wanted wanted = Wanted::all);
  // Lets all threads parse the rows that this choice wants. It must outlive the records.
  void parse_ahead(const RowChoice& choice) { choice_ = &choice; }
  // In a binary table, the numbers of these fields no longer need their text (BinaryRow).
  void spare_text_except(std::vector<std::uint8_t> needed) { needs_text_ = std::move(needed); }
  // Of the last record, if it is binary or was parsed ahead: each field as take_number() reads it,
  // or NaN.
  std::span<const double> numbers() const { return numbers_; }
  // Whether next() has left out fields of the last record, and all fields of the last such record.
  bool has_taken_less() const { return has_taken_less_; }
  Fields last_in_full() const;
  // Continues with the next part of the table, which has the same separator.
  void continue_with(Source& source);
  std::uint64_t line() const { return line_; }  // where the last record begins, from 1
  // Refuses a record whose number of fields is not `width`.
  void require_width(const Fields& fields) const;
  [[noreturn]] void fail(const std::string& why) const;  // with line()

 private:
  struct Parsed {
    Fields fields;
    std::vector<double> numbers;
  };

  bool take_parsed(std::string_view line, Fields& fields);
  bool take_binary(Fields& fields);
  void read_first_lines();
  void choose_separator();
  bool is_single_column(const TableForm& form) const;
  bool next_line(std::string_view& line);
  bool take_less(std::string_view line, Fields& fields, Wanted wanted) const;
  void refuse_too_wide(std::string_view line) const;

  Source* source_;
  std::vector<std::string> first_lines_;
  std::size_t next_ = 0;  // of first_lines_
  std::uint64_t line_ = 0, reached_ = 0;
  char separator_ = 0;
  std::unique_ptr<Splitter> splitter_;
  std::vector<Record> sample_;
  std::size_t width_ = 0, titles_ = 0;
  bool decimal_comma_ = false, has_taken_less_ = false;
  const RowChoice* choice_ = nullptr;
  LinesAhead<Parsed> ahead_;
  std::span<const double> numbers_;
  std::vector<double> binary_numbers_;
  std::vector<std::uint8_t> needs_text_;
  bool has_lines_ = true;  // else the rest of the source is binary
  std::string last_line_;  // that take_less() has taken
};

// Names separated by commas, as in `columns = "age, weight"`. A name with a comma needs quotes.
//
// Errors  ConfigError with the key.
std::vector<std::string> split_names(std::string_view key, const std::string& names);

// The two sides of "COLUMN=VALUE", without outer blanks. Without '=', the column is empty.
std::pair<std::string, std::string> split_assignment(std::string_view text);

bool is_blank(const Fields& fields);

}  // namespace starling::data
