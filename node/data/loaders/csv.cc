#include <algorithm>
#include <cmath>
#include <map>
#include <set>

#include "node/cli/error.h"
#include "node/data/classes.h"
#include "node/data/loaders/column_reader.h"
#include "node/data/loaders/row_fields.h"
#include "node/data/loaders/table_notes.h"
#include "node/data/loaders/trained_layout.h"

namespace starling::data {
namespace {

constexpr const char* kNoneIsMissing =
    "the label None counts as missing; if it is a class, list all classes in `classes`";

Records records_of(Source& source, const Dataset* trained) {
  TableForm form = trained ? form_to_apply(*trained) : TableForm();
  std::erase_if(form.variables, [](const Variable& v) { return v.role == Variable::Role::site; });
  return Records(source, form.variables.size() == 1 ? &form : nullptr);
}

// Appends the rows of a table to a data set.
class TableReader {
 public:
  TableReader(Source& source, const TableOptions& options, LabelKind kind, const DataStore& store,
              const Dataset* trained)
      : source_(source),
        options_(options),
        kind_(kind),
        fill_(options.missing == "mean"),
        records_(records_of(source, trained)),
        table_{records_, options, layout_, trained},
        data_(store) {
    Fields fields;
    if (records_.sample().empty() && !records_.next(fields)) source.fail("has no rows");
    if (records_.sample().empty() || (records_.width() < 2 && !trained && options.needs_label))
      source.fail(
          "has only one column: expected features and a label, separated by , ; tab | or blanks");
    layout_ = layout_of(records_, source.name(), options, trained);
    if (layout_.form.variables.size() > kMaxColumns) source.fail("has too many columns");
    if (layout_.form.header) {
      const auto& names = records_.sample().front();
      utf8_ = std::all_of(names.begin(), names.end(), is_utf8);
    }
    for (const std::string& name : trained ? trained->class_names : options.classes)
      declared_.insert(class_name(name));
    const TableForm first = trained ? form_to_apply(*trained) : layout_.form;
    for (std::size_t j = 0; j < first.variables.size(); ++j)
      columns_.emplace_back(table_, layout_.form.variables[j], first.variables[j].field);
    label_codes_.emplace(options, trained ? trained->label_name : layout_.name(first.label_field),
                         first.label_field);
    row_fields_.emplace(table_);
  }

  Dataset read();

 private:
  void read_records();
  void add_row(const Fields& fields, std::uint64_t line);
  bool lacks_label(std::string_view field) const;
  double label(std::string_view field);
  void count_missing(std::size_t column, std::uint64_t line);
  void refuse_missing() const;
  void refuse_thousands();
  void describe();

  Source& source_;
  const TableOptions& options_;
  const LabelKind kind_;
  const bool fill_;
  Records records_;
  TableLayout layout_;
  ColumnReader::Table table_;
  std::vector<ColumnReader> columns_;
  std::optional<MissingCodes> label_codes_;
  std::optional<RowFieldReader> row_fields_;
  Dataset data_;
  std::vector<double> row_;

  std::map<std::string, std::size_t, std::less<>> classes_;  // name -> position in class_names
  std::set<std::string> declared_;
  bool utf8_ = true, none_labels_ = false;
  std::uint64_t missing_ = 0, dropped_ = 0, filled_ = 0;  // values, rows, values
  std::uint64_t weightless_ = 0, total_line_ = 0;
  std::string first_missing_;
  std::map<std::size_t, std::uint64_t> missing_in_;  // by field
};

void TableReader::count_missing(std::size_t column, std::uint64_t line) {
  ++missing_in_[column];
  if (missing_++ == 0)
    first_missing_ = "line " + std::to_string(line) + ", " + layout_.title(column);
}

bool TableReader::lacks_label(std::string_view field) const {
  return label_codes_->contains(field) ||
         (is_missing(field) && !declared_.contains(std::string(field)));
}

double TableReader::label(std::string_view field) {
  if (options_.survival) return row_fields_->event(field, data_.label_codes);
  if (kind_ == LabelKind::values) {
    const auto refuse = [&](const char* why) {
      records_.fail(layout_.title(*layout_.label) + ": the label " + in_quotes(to_utf8(field)) +
                    why);
    };
    double number = 0;
    if (!table_.parse(field, number))
      refuse(options_.event.empty() ? " is not a number: choose another column with label, or an "
                                      "objective that learns classes"
                                    : " is not a number, but `event` is a threshold: correct it, "
                                      "or list the classes in `classes`");
    if (options_.counts && number < 0) refuse(" is negative, but must be a count");
    if (!options_.trials.empty()) return row_fields_->share_of_trials(field, number);
    if (!options_.counts) data_.label_codes.add(number);
    return number;
  }
  const auto [found, added] =
      classes_.emplace(class_name(field, records_.separator() != ','), classes_.size());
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
               "the mean of the column" +
               (none_labels_ ? std::string("; ") + kNoneIsMissing : ""));
}

// A point is the usual mark, so it only deserves a note.
void TableReader::refuse_thousands() {
  const std::string example(table_.marks.maybe_thousands());
  const auto comma = example.find(',');
  if (comma == std::string::npos || (table_.trained && table_.trained->form.decimal_comma)) return;
  std::string thousands = example, fraction = example;
  thousands.erase(comma, 1);
  fraction[comma] = '.';
  source_.fail(in_quotes(example) + " can mean " + thousands + " or " + fraction +
               ": write all such numbers in one of these ways");
}

void TableReader::add_row(const Fields& fields, std::uint64_t line) {
  const auto& variables = layout_.form.variables;
  const std::uint64_t missing = missing_;
  bool usable = true, levels = false;
  row_.resize(columns_.size());
  for (std::size_t j = 0; j < columns_.size(); ++j) {
    row_[j] = columns_[j].read(fields);
    levels |= variables[j].has_levels();
    if (!std::isnan(row_[j])) continue;
    if (table_.trained && options_.missing == "refuse" && options_.labels)
      throw ConfigError(source_.name() + ":" + std::to_string(line) + ": " +
                        layout_.title(variables[j].field) + ": a value is missing in row " +
                        std::to_string(data_.value.size() / columns_.size() + dropped_ + 1) +
                        ", but the training accepted no missing values; remove "
                        "the row, or train with missing = \"mean\" or \"drop\"");
    count_missing(variables[j].field, line);
    usable &= fill_ && variables[j].is_term();
  }
  for (const std::size_t field : row_fields_->read(fields)) {
    if (std::ranges::count(variables, field, &Variable::field) == 0) count_missing(field, line);
    usable = false;
  }
  if (layout_.label && lacks_label(fields[*layout_.label])) {
    count_missing(*layout_.label, line);
    usable = false;
    const std::string_view field = fields[*layout_.label];
    none_labels_ |=
        kind_ == LabelKind::classes && folded(field) == "none" && !label_codes_->contains(field);
  } else if (layout_.label && !usable && options_.keeps_dropped_classes &&
             kind_ == LabelKind::classes) {
    label(fields[*layout_.label]);
  }
  if (data_.value.size() + data_.gaps.size() + row_.size() > data_.store().max_values())
    records_.fail(too_many(data_.store()));
  const bool weighted = variables.back().role == Variable::Role::weight;
  if (weighted && !options_.weights.empty()) row_.back() *= row_fields_->trials();
  if (usable && layout_.label && row_fields_->trials() == 0) label(fields[*layout_.label]);
  if (!usable || (weighted && row_.back() == 0) || row_fields_->trials() == 0) {
    ++(usable ? weightless_ : dropped_);
    if (!options_.labels) data_.gaps.push_back(data_.value.size() / row_.size());
    return;
  }
  for (std::size_t j = 0; levels && j < columns_.size(); ++j)
    if (variables[j].has_levels() && !std::isnan(row_[j])) row_[j] = columns_[j].level(fields);
  data_.value.append(row_.data(), row_.size());
  row_fields_->append_to(data_);
  filled_ += missing_ - missing;
  if (layout_.label) data_.label.push_back(label(fields[*layout_.label]));
  if (total_line_ == 0 && names_a_total(fields[0])) total_line_ = line;
}

// A row to predict counts even if all its fields are empty. At the end of a file it may be the
// padding of a spreadsheet, and is therefore no error.
void TableReader::read_records() {
  Fields fields;
  if (layout_.form.header) records_.next(fields);
  std::uint64_t blanks = 0, first_blank = 0;
  const auto add_blanks = [&] {
    for (; blanks > 0; --blanks) add_row(Fields(records_.width()), first_blank);
  };
  while (records_.next(fields, !options_.labels)) {
    if (is_blank(fields)) {
      if (fields.size() == records_.width() && blanks++ == 0) first_blank = records_.line();
      continue;
    }
    add_blanks();
    records_.require_width(fields);
    add_row(fields, records_.line());
  }
  if (options_.missing != "refuse" && records_.width() > 1) add_blanks();
}

Dataset TableReader::read() {
  read_records();
  if (missing_ > 0 && options_.missing == "refuse" && !table_.trained) refuse_missing();
  refuse_thousands();
  if (data_.value.empty() && data_.gaps.empty())
    source_.fail(weightless_ > 0 ? "has no row with a weight above 0"
                 : dropped_ == 0 ? "has no rows"
                                 : "has no row without a missing value");
  Dataset result = dense_rows(std::move(data_.value), columns_.size());
  result.label = std::move(data_.label);
  for (const auto term : Dataset::kRowTerms) result.*term = std::move(data_.*term);
  result.label_codes = data_.label_codes;
  result.dropped = dropped_;
  result.gaps = std::move(data_.gaps);
  result.fills_missing = fill_;
  result.form = layout_.form;
  result.form.decimal_comma = table_.marks.has_comma();
  for (Variable& variable : result.form.variables)
    if (variable.role != Variable::Role::site) variable.missing = missing_in_[variable.field];
  if (layout_.label) result.missing_labels = missing_in_[*layout_.label];
  if (const auto time = layout_.row_fields.time) result.missing_times = missing_in_[*time];
  if (result.form.named)
    for (const Variable& variable : result.form.variables)
      result.column_names.push_back(variable.name);
  if (!layout_.names.empty() && layout_.label) result.label_name = layout_.names[*layout_.label];
  if (kind_ == LabelKind::classes) {
    result.class_names.resize(classes_.size());
    for (const auto& [name, position] : classes_) result.class_names[position] = name;
  }
  data_ = std::move(result);
  describe();
  if (!table_.trained) note_suspicious_parts(data_);
  if (!table_.trained) row_fields_->add_notes(data_);
  // matrix_factorization ignores labels, but its rows must have some.
  while (!table_.trained && !options_.needs_label && data_.label.size() < data_.rows())
    data_.label.push_back(0);
  return std::move(data_);
}

void TableReader::describe() {
  std::string text = counted(data_.rows(), "row") + " of " + counted(data_.columns, "column");
  if (layout_.label) text += "; the labels are in " + layout_.title(*layout_.label);
  if (!data_.class_names.empty()) text += " (" + counted(data_.class_names.size(), "class") + ")";
  text += layout_.form.header ? "; the first line has the names" : "; the first line has no names";
  if (!utf8_) text += "; the text is not UTF-8 and was read as Windows-1252";
  data_.description = text;
  if (dropped_ > 0)
    data_.notes.push_back((options_.labels ? "left out " : "no prediction for ") +
                          counted(dropped_, "row") + " with missing values, the first in " +
                          first_missing_);
  constexpr std::uint64_t kRowsPerLoss = 3;  // fewer, and a quarter of the file is missing
  if (dropped_ * kRowsPerLoss > data_.rows())
    data_.remarks.push_back({"left out more than a quarter of its rows for missing values"});
  if (none_labels_) data_.notes.emplace_back(kNoneIsMissing);
  if (weightless_ > 0)
    data_.notes.push_back("left out " + counted(weightless_, "row") + " with weight 0");
  if (total_line_ > 0) {
    data_.notes.push_back("line " + std::to_string(total_line_) +
                          " looks like a total of other rows, but was read as data");
    data_.remarks.push_back({kTotalRemark});
  }
  if (filled_ > 0 && !table_.trained)
    data_.notes.push_back(counted(filled_, "missing value") +
                          " replaced by the mean of the column");
  if (const auto example = table_.marks.maybe_thousands();
      !example.empty() && records_.separator() == ';') {
    data_.notes.push_back("numbers such as " + in_quotes(example) +
                          " were read with a decimal point, not in thousands");
    data_.remarks.push_back(
        {"has numbers whose point may separate thousands; it was read as a decimal point"});
  }
  data_.notes.insert(data_.notes.end(), layout_.notes.begin(), layout_.notes.end());
}

}  // namespace

Dataset parse_csv(Source& source, const TableOptions& options, LabelKind kind,
                  const DataStore& store, const Dataset* trained) {
  return TableReader(source, options, kind, store, trained).read();
}

}  // namespace starling::data
