#include <algorithm>
#include <cmath>
#include <limits>
#include <map>
#include <set>

#include "node/cli/error.h"
#include "node/data/classes.h"
#include "node/data/loaders/table_layout.h"

namespace starling::data {
namespace {

// Appends the rows of a table to a data set.
class TableReader {
 public:
  TableReader(Source& source, const TableOptions& options, LabelKind kind, const DataStore& store,
              const Dataset* trained)
      : source_(source),
        options_(options),
        kind_(kind),
        records_(source),
        decimal_comma_(records_.separator() != ','),
        data_(store) {
    Fields fields;
    if (records_.sample().empty() && !records_.next(fields)) source.fail("has no rows");
    if (records_.width() < 2 && !trained)
      source.fail("has only one column: expected features and a label, separated by , ; tab or |");
    layout_ = layout_of(records_, source.name(), options, trained);
    if (layout_.features.size() > kMaxColumns) source.fail("has too many columns");
    if (layout_.header) {
      const auto& names = records_.sample().front();
      utf8_ = std::all_of(names.begin(), names.end(), is_utf8);
    }
    for (const std::string& name : options.classes) declared_.insert(class_name(name));
  }

  Dataset read();

 private:
  double value(std::string_view field, std::size_t column);
  double other_value(std::string_view field, std::size_t column);
  double label(std::string_view field);
  double missing(std::size_t column);
  void check_decimal_mark(std::string_view field);
  [[noreturn]] void refuse_text(std::string_view field, std::size_t column);
  std::vector<std::string> text_columns() const;
  void refuse_missing() const;
  void refuse_thousands();
  void describe();
  void warn_of_row_numbers();

  Source& source_;
  const TableOptions& options_;
  const LabelKind kind_;
  Records records_;
  const bool decimal_comma_;
  TableLayout layout_;
  Dataset data_;

  std::map<std::string, std::size_t, std::less<>> classes_;  // name -> position in class_names
  std::set<std::string> declared_;
  bool utf8_ = true;
  std::uint64_t missing_ = 0, dropped_ = 0, filled_ = 0;  // values, rows, values
  std::string first_missing_;
  bool lacks_value_ = false, lacks_label_ = false;  // the record
  DecimalMarks marks_;
};

double TableReader::missing(std::size_t column) {
  if (missing_++ == 0)
    first_missing_ = "line " + std::to_string(records_.line()) + ", " + layout_.title(column);
  return std::numeric_limits<double>::quiet_NaN();
}

void TableReader::check_decimal_mark(std::string_view field) {
  const std::string complaint = marks_.take(field, records_.line());
  if (!complaint.empty()) records_.fail(complaint);
}

double TableReader::value(std::string_view field, std::size_t column) {
  double number = 0;
  if (!parse_number(field, number)) return other_value(field, column);
  if (decimal_comma_ && !marks_.settled()) check_decimal_mark(field);
  return number;
}

double TableReader::other_value(std::string_view field, std::size_t column) {
  double number = 0;
  if (is_missing(field)) {
    lacks_value_ = true;
    return missing(column);
  }
  if (parse_truth(field, number)) return number;
  if (!parse_decimal(field, decimal_comma_, number)) refuse_text(field, column);
  check_decimal_mark(field);
  return number;
}

// The columns of the first records that have text instead of numbers.
std::vector<std::string> TableReader::text_columns() const {
  std::vector<std::string> names;
  for (const std::size_t column : layout_.features)
    for (std::size_t row = layout_.header ? 1 : 0; row < records_.sample().size(); ++row) {
      const Record& record = records_.sample()[row];
      if (column >= record.size() || is_missing(record[column]) ||
          is_value(record[column], decimal_comma_))
        continue;
      names.push_back(layout_.name(column));
      break;
    }
  return names;
}

void TableReader::refuse_text(std::string_view field, std::size_t column) {
  std::string list;
  auto names = text_columns();
  if (names.empty()) names.push_back(layout_.name(column));
  for (const std::string& name : names) {
    const bool quotes = name.find(',') != std::string::npos;
    list += (list.empty() ? "" : ", ") + (quotes ? "\"" + name + "\"" : name);
  }
  records_.fail(layout_.title(column) + ": " + in_quotes(to_utf8(field)) +
                " is not a number: correct it, or set ignore = " + toml_quoted(list) +
                (names.size() == 1 && options_.label.empty()
                     ? ", or label = " + toml_quoted(names[0]) + " if the labels are there"
                     : ""));
}

double TableReader::label(std::string_view field) {
  if (kind_ == LabelKind::values) {
    double number = 0;
    if (is_missing(field)) {
      lacks_label_ = true;
      return missing(*layout_.label);
    }
    if (!parse_decimal(field, decimal_comma_, number))
      records_.fail(layout_.title(*layout_.label) + ": the label " + in_quotes(to_utf8(field)) +
                    " is not a number: choose another column with label, or an objective that "
                    "learns classes");
    if (decimal_comma_) check_decimal_mark(field);
    return number;
  }
  std::string name = class_name(field, decimal_comma_);
  if (is_missing(field) && !declared_.contains(name)) {
    lacks_label_ = true;
    return missing(*layout_.label);
  }
  const auto [found, added] = classes_.emplace(std::move(name), classes_.size());
  if (added) utf8_ = utf8_ && is_utf8(field);
  if (classes_.size() > kMaxClasses)
    source_.fail(
        "more than " + std::to_string(kMaxClasses) + " different labels in " +
        layout_.title(*layout_.label) +
        ": for a regression, set kind = \"least_squares\"; otherwise choose another label");
  return static_cast<double>(found->second);
}

void TableReader::refuse_missing() const {
  source_.fail(counted(missing_, "missing value") + ", the first in " + first_missing_ +
               ": set missing = \"drop\" to leave out such rows, or missing = \"mean\" to fill in "
               "the mean of the column");
}

// A point is the usual mark, so it only deserves a note.
void TableReader::refuse_thousands() {
  const std::string example(marks_.maybe_thousands());
  const auto comma = example.find(',');
  if (comma == std::string::npos) return;
  std::string thousands = example, fraction = example;
  thousands.erase(comma, 1);
  fraction[comma] = '.';
  source_.fail(in_quotes(example) + " can mean " + thousands + " or " + fraction +
               ": write all such numbers in one of these ways");
}

Dataset TableReader::read() {
  const bool fill = options_.missing == "mean";
  Fields fields;
  std::vector<double> row;
  if (layout_.header) records_.next(fields);
  const std::uint64_t most = data_.store().max_values();
  while (records_.next(fields)) {
    records_.require_width(fields);
    const std::uint64_t missing = missing_;
    row.clear();
    lacks_value_ = lacks_label_ = false;
    for (const std::size_t column : layout_.features) row.push_back(value(fields[column], column));
    const double target = layout_.label ? label(fields[*layout_.label]) : 0;
    if (lacks_label_ || (lacks_value_ && !fill)) {
      ++dropped_;
      continue;
    }
    if (data_.value.size() + row.size() > most) records_.fail(too_many(data_.store()));
    data_.value.append(row.data(), row.size());
    filled_ += missing_ - missing;
    if (layout_.label) data_.label.push_back(target);
  }
  if (missing_ > 0 && options_.missing == "refuse") refuse_missing();
  refuse_thousands();
  if (data_.value.empty())
    source_.fail(dropped_ == 0 ? "has no rows" : "has no row without a missing value");
  Dataset result = dense_rows(std::move(data_.value), layout_.features.size());
  result.label = std::move(data_.label);
  result.fills_missing = fill;
  if (layout_.header)
    for (const std::size_t column : layout_.features)
      result.column_names.push_back(layout_.names[column]);
  if (layout_.header && layout_.label) result.label_name = layout_.names[*layout_.label];
  if (kind_ == LabelKind::classes) {
    result.class_names.resize(classes_.size());
    for (const auto& [name, position] : classes_) result.class_names[position] = name;
  }
  data_ = std::move(result);
  describe();
  warn_of_row_numbers();
  return std::move(data_);
}

void TableReader::describe() {
  std::string text = counted(data_.rows(), "row") + " of " + counted(data_.columns, "column");
  if (layout_.label) text += "; the labels are in " + layout_.title(*layout_.label);
  if (!data_.class_names.empty()) text += " (" + counted(data_.class_names.size(), "class") + ")";
  text += layout_.header ? "; the first line has the names" : "; the first line has no names";
  if (!utf8_) text += "; the text is not UTF-8 and was read as Windows-1252";
  data_.description = text;
  if (dropped_ > 0)
    data_.notes.push_back("left out " + counted(dropped_, "row") +
                          " with missing values, the first in " + first_missing_);
  if (filled_ > 0)
    data_.notes.push_back(counted(filled_, "missing value") +
                          " replaced by the mean of the column");
  if (const auto example = marks_.maybe_thousands();
      !example.empty() && records_.separator() == ';')
    data_.notes.push_back("numbers such as " + in_quotes(example) +
                          " were read with a decimal point, not in thousands");
  data_.notes.insert(data_.notes.end(), layout_.notes.begin(), layout_.notes.end());
}

// A model learns nothing useful from numbers of rows, but it fits them if the file is sorted.
void TableReader::warn_of_row_numbers() {
  constexpr std::uint64_t kLeastRows = 5;
  const std::uint64_t d = data_.columns;
  if (data_.rows() < kLeastRows) return;
  for (std::uint64_t j = 0; j < d; ++j) {
    const auto at = [&](std::uint64_t row) { return data_.value[row * d + j]; };
    const double step = at(1) - at(0);
    std::uint64_t row = 1;
    while (row < data_.rows() && at(row) - at(row - 1) == step) ++row;
    if (row < data_.rows() || step == 0) continue;
    const std::size_t column = layout_.features[j];
    data_.notes.push_back(layout_.title(column) + " grows by " + class_name(step) +
                          " in every row: if it only numbers the rows, set ignore = " +
                          toml_quoted(layout_.name(column)));
  }
}

}  // namespace

Dataset parse_csv(Source& source, const TableOptions& options, LabelKind kind,
                  const DataStore& store, const Dataset* trained) {
  return TableReader(source, options, kind, store, trained).read();
}

}  // namespace starling::data
