#pragma once

#include <cmath>
#include <optional>
#include <span>
#include <string>
#include <unordered_map>
#include <vector>

#include "node/data/classes.h"
#include "node/data/loaders/numbers.h"
#include "node/data/loaders/spellings.h"
#include "node/data/loaders/table_layout.h"

namespace starling::data {

// 2, 2.0 and 02 are one level, whichever program wrote them. 250.1 and 250.10 may be two codes.
bool is_plain_whole(std::string_view field);

// The values that the key `missing_codes` declares for one column. -9 also matches -9.0.
class MissingCodes {
 public:
  MissingCodes(const TableOptions& options, const std::string& column, std::uint64_t field);
  bool empty() const { return codes_.empty(); }
  bool contains(std::string_view text) const { return !codes_.empty() && matches(text); }

 private:
  bool matches(std::string_view text) const;
  std::vector<std::string> codes_;
};

// Reads the fields of one variable. A column has either numbers or text. Most of its first fields
// decide which, unless the user or a trained model has done so.
//
// Errors  ConfigError with line and column.
class ColumnReader {
 public:
  // What the columns of a table share. It must outlive them.
  struct Table {
    const Records& records;
    const TableOptions& options;
    const TableLayout& layout;
    const Dataset* trained;  // null: this is the training
    DecimalMarks marks = {};

    bool parse(std::string_view field, double& number);  // also checks its decimal mark
    void take_mark(std::string_view field);
  };

  // variable       receives role and levels
  // trained_field  its place in the training data
  ColumnReader(Table& table, Variable& variable, std::uint64_t trained_field);

  // The number, or 0 for any level, or NaN for a missing value.
  //
  // numbers  of Records::numbers()
  double read(const Fields& fields, std::span<const double> numbers = {}) {
    double number = 0;
    if (!plain_) return is_known_level(fields) ? 0 : read_any(fields);
    if (!numbers.empty() && !std::isnan(numbers[variable_.field])) return numbers[variable_.field];
    std::string_view field = fields[variable_.field];
    return take_number(field, number) && field.empty() ? number : read_any(fields);
  }
  // As read(), for a row whose numbers nobody needs: what looks like the number of a term is 0.
  double skim(const Fields& fields);
  // Whether further numbers can teach nothing about the column or the table.
  bool is_plain() const { return plain_; }
  void keep_role() { decided_ = true; }
  // The position of the level that read() has just seen. A new one is added, so this is only for
  // rows that are used.
  double level(const Fields& fields) {
    return known_ ? static_cast<double>(*known_) : add_level(fields);
  }
  // Of rows for a trained model, whose unknown levels count as the reference. Empty: there are
  // none.
  //
  // Errors  ConfigError: most of these rows have one, which is a doubt.
  std::string note_on_new_levels(std::uint64_t rows) const;

 private:
  std::string_view text_of_level(const Fields& fields) const {
    if (variable_.role == Variable::Role::site) return table_.options.site;
    return fields[variable_.field];
  }
  // A missing code never becomes a level, so it is never known.
  bool is_known_level(const Fields& fields) {
    known_ = positions_.find(text_of_level(fields));
    return known_ != nullptr;
  }
  double add_level(const Fields& fields);
  double trained_level(std::string_view field, const std::string& name);
  void look_at_sample();
  double read_any(const Fields& fields);
  double read_text(std::string_view field);
  double as_row_term(std::string_view field, double number) const;
  [[noreturn]] void refuse(std::string_view field, const std::string& why) const;

  Table& table_;
  Variable& variable_;
  const MissingCodes codes_;
  bool decided_, saw_none_ = false;
  bool plain_ = false;                  // a number with a point needs no further check
  Spellings positions_;                 // of the levels
  const std::size_t* known_ = nullptr;  // of the one that read() has just seen
  // By the name of a level: the entry of its first spelling.
  std::unordered_map<std::string, std::size_t> first_spellings_;
  std::optional<NameIndex> trained_levels_;
  std::uint64_t new_rows_ = 0;  // with a level that the model does not know
  std::string first_new_level_;
};

}  // namespace starling::data
