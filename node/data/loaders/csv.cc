// Reads a table as a whole, as an outline, or as a share (parts.h).
//
// All three go through the same rules, so they agree on which rows count. Of a row whose values
// nobody keeps, only those fields are read that can change the description of the whole table.

#include <algorithm>
#include <cmath>
#include <map>
#include <set>

#include "node/cli/error.h"
#include "node/data/classes.h"
#include "node/data/loaders/column_reader.h"
#include "node/data/loaders/parts.h"
#include "node/data/loaders/row_fields.h"
#include "node/data/loaders/table_notes.h"
#include "node/data/loaders/trained_layout.h"
#include "node/studies/data/disclosure.h"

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
  TableReader(Parts& parts, const TableOptions& options, LabelKind kind, const DataStore& store,
              const Dataset* trained)
      : parts_(parts),
        choice_(parts.choice()),
        options_(options),
        kind_(kind),
        fill_(options.missing == "mean"),
        records_(records_of(parts.source(), trained)),
        table_{records_, options, layout_, trained},
        data_(store) {
    const Source& source = parts.source();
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
    suspicious_.emplace(layout_.form.variables);
    row_.resize(columns_.size());
    records_.parse_ahead(choice_);
    if (choice_.outline()) follow(*choice_.outline());
  }

  Dataset read();

 private:
  void follow(const Dataset& outline);
  void read_header();
  void read_records();
  void choose_skimmed();
  bool is_complete() const;
  bool read_variables(const Fields& fields, std::span<const double> numbers, std::uint64_t line);
  void add_row(const Fields& fields, std::span<const double> numbers, std::uint64_t line);
  bool lacks_label(std::string_view field) const;
  double label(std::string_view field);
  void count_missing(std::size_t column, std::uint64_t line);
  void refuse_missing() const;
  void refuse_thousands();
  void describe();
  Dataset finish_share();
  std::string place(std::uint64_t line) const;

  Parts& parts_;
  RowChoice& choice_;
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
  std::optional<SuspiciousParts> suspicious_;
  std::vector<std::size_t> skimmed_;  // the columns to read in a row that is not complete
  Records::Wanted wanted_ = Records::Wanted::all;  // of such a row
  bool every_line_counts_ = false;                 // the outline of this share has left out no row
  bool has_skimmed_ = false;
  std::map<std::string, double, std::less<>> spellings_;  // of the first classes -> position

  std::map<std::string, std::size_t, std::less<>> classes_;  // name -> position in class_names
  std::set<std::string> declared_;
  bool utf8_ = true, none_labels_ = false;
  std::uint64_t missing_ = 0, dropped_ = 0, filled_ = 0;  // values, rows, values
  std::uint64_t weightless_ = 0;
  std::string first_missing_, first_total_;
  std::map<std::size_t, std::uint64_t> missing_in_;  // by field
};

std::string TableReader::place(std::uint64_t line) const {
  return "line " + std::to_string(line) + (parts_.several() ? " of " + parts_.source().name() : "");
}

// The rows of a share may not show what kind a column is.
void TableReader::follow(const Dataset& outline) {
  auto& variables = layout_.form.variables;
  if (variables.size() != outline.form.variables.size()) parts_.fail_changed();
  for (std::size_t j = 0; j < variables.size(); ++j) {
    variables[j].role = outline.form.variables[j].role;
    if (options_.own_rows) variables[j].levels = outline.form.variables[j].levels;
    columns_[j].keep_role();
  }
  every_line_counts_ = outline.dropped == 0 && variables.back().role != Variable::Role::weight;
}

void TableReader::count_missing(std::size_t column, std::uint64_t line) {
  ++missing_in_[column];
  if (missing_++ == 0) first_missing_ = place(line) + ", " + layout_.title(column);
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
  if (const auto known = spellings_.find(field); known != spellings_.end()) return known->second;
  const auto [found, added] =
      classes_.emplace(class_name(field, records_.separator() != ','), classes_.size());
  if (added) utf8_ = utf8_ && is_utf8(field);
  if (classes_.size() > kMaxClasses)
    parts_.fail("more than " + std::to_string(kMaxClasses) + " different labels in " +
                layout_.title(*layout_.label) +
                ": for a regression, set kind = \"least_squares\"; otherwise choose another label");
  if (spellings_.size() < kMaxClasses) spellings_.emplace(field, found->second);
  return static_cast<double>(found->second);
}

void TableReader::refuse_missing() const {
  parts_.fail((has_skimmed_ ? "at least " : "") + counted(missing_, "missing value") +
              ", the first in " + first_missing_ +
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
  parts_.fail(in_quotes(example) + " can mean " + thousands + " or " + fraction +
              ": write all such numbers in one of these ways");
}

// Whether all numbers of the next row are parsed.
bool TableReader::is_complete() const {
  return choice_.wants_next() ||
         (choice_.is_outline() && choice_.passed() * row_.size() < kOutlineValues);
}

// A missing value that is refused can wait for the node that has its row.
void TableReader::choose_skimmed() {
  skimmed_.clear();
  for (std::size_t j = 0; j < columns_.size(); ++j)
    if (options_.missing != "refuse" || !columns_[j].is_plain() ||
        (choice_.is_outline() && suspicious_->needs(j)))
      skimmed_.push_back(j);
  const auto at_an_end = [&](std::size_t field) {
    return field == 0 || field + 1 == records_.width();
  };
  const RowFields& others = layout_.row_fields;
  const bool only_ends = at_an_end(layout_.label.value_or(0)) && !others.time && !others.entry &&
                         !others.cluster && !others.trials && others.strata.empty() &&
                         std::ranges::all_of(skimmed_, [&](std::size_t j) {
                           return at_an_end(layout_.form.variables[j].field);
                         });
  using Wanted = Records::Wanted;
  wanted_ = every_line_counts_ ? Wanted::first : only_ends ? Wanted::ends : Wanted::all;
}

// Fills row_. Returns whether its missing values allow to use the row.
bool TableReader::read_variables(const Fields& fields, std::span<const double> numbers,
                                 std::uint64_t line) {
  bool usable = true;
  const auto note_missing = [&](std::size_t j) {
    const Variable& variable = layout_.form.variables[j];
    if (table_.trained && options_.missing == "refuse" && options_.labels)
      throw ConfigError(parts_.source().name() + ":" + std::to_string(line) + ": " +
                        layout_.title(variable.field) + ": a value is missing in row " +
                        std::to_string(choice_.passed() + dropped_ + 1) +
                        ", but the training accepted no missing values; remove "
                        "the row, or train with missing = \"mean\" or \"drop\"");
    count_missing(variable.field, line);
    usable &= fill_ && variable.is_term();
  };
  if (is_complete()) {
    for (std::size_t j = 0; j < columns_.size(); ++j)
      if (std::isnan(row_[j] = columns_[j].read(fields, numbers))) note_missing(j);
    return usable;
  }
  has_skimmed_ = true;
  for (const std::size_t j : skimmed_) {
    const bool needed = choice_.is_outline() && suspicious_->needs(j);
    row_[j] = needed ? columns_[j].read(fields) : columns_[j].skim(fields);
    if (std::isnan(row_[j])) note_missing(j);
  }
  return usable;
}

void TableReader::add_row(const Fields& fields, std::span<const double> numbers,
                          std::uint64_t line) {
  const bool complete = is_complete(), keeps = choice_.wants_next();
  if (every_line_counts_ && !keeps) {
    has_skimmed_ = true;
    return choice_.pass();
  }
  const auto& variables = layout_.form.variables;
  const std::uint64_t missing = missing_;
  bool usable = read_variables(fields, numbers, line);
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
  const std::uint64_t held =
      keeps ? data_.value.size() + data_.gaps.size() + row_.size() : choice_.passed();
  if (held > data_.store().max_values()) records_.fail(too_many(data_.store()));
  const bool weighted = variables.back().role == Variable::Role::weight;
  if (weighted && !options_.weights.empty()) row_.back() *= row_fields_->trials();
  if (usable && layout_.label && row_fields_->trials() == 0) label(fields[*layout_.label]);
  if (!usable || (weighted && row_.back() == 0) || row_fields_->trials() == 0) {
    ++(usable ? weightless_ : dropped_);
    if (!options_.labels) data_.gaps.push_back(data_.value.size() / row_.size());
    return;
  }
  choice_.pass();
  if (choice_.outline() && !keeps) return;
  const auto find_level = [&](std::size_t j) {
    if (variables[j].has_levels() && !std::isnan(row_[j])) row_[j] = columns_[j].level(fields);
  };
  if (complete)
    for (std::size_t j = 0; j < columns_.size(); ++j) find_level(j);
  else
    std::ranges::for_each(skimmed_, find_level);
  if (keeps) data_.value.append(row_.data(), row_.size());
  if (choice_.outline()) return;
  if (complete)
    suspicious_->add(row_);
  else
    suspicious_->add(row_, skimmed_);
  row_fields_->append_to(data_);
  filled_ += missing_ - missing;
  if (layout_.label) data_.label.push_back(label(fields[*layout_.label]));
  if (first_total_.empty() && names_a_total(fields[0])) first_total_ = place(line);
}

// Of a further part.
void TableReader::read_header() {
  const std::string_view start = parts_.source().peek();
  if (!parts_.source().has_names() && is_libsvm(start) && start.find(':') != start.npos &&
      records_.width() > 1)
    parts_.fail_unlike("is LIBSVM", "is a table");
  records_.continue_with(parts_.source());
  Fields names;
  if (!layout_.form.header || !records_.next(names)) return;
  const Record& first = records_.sample().front();
  const auto [own, other] = std::ranges::mismatch(names, first);
  if (own != names.end() && other != first.end())
    parts_.fail_unlike("has " + in_quotes(to_utf8(*own)) + " as the name of column " +
                           std::to_string(own - names.begin() + 1),
                       "has " + in_quotes(to_utf8(*other)));
  if (names.size() != first.size())
    parts_.fail_unlike("has " + counted(names.size(), "column"),
                       "has " + std::to_string(first.size()));
}

// A row to predict counts even if all its fields are empty. At the end of a file it may be the
// padding of a spreadsheet, and is therefore no error.
void TableReader::read_records() {
  constexpr std::uint64_t kRowsPerChoice = 256;  // columns only ever leave skimmed_
  Fields fields;
  std::uint64_t blanks = 0, first_blank = 0;
  const auto add_blanks = [&] {
    for (; blanks > 0; --blanks) add_row(Fields(records_.width()), {}, first_blank);
  };
  for (std::uint64_t record = 0; !choice_.has_all(); ++record) {
    if (!choice_.is_whole() && record % kRowsPerChoice == 0) choose_skimmed();
    const auto wanted = blanks > 0 || is_complete() ? Records::Wanted::all : wanted_;
    if (!records_.next(fields, !options_.labels, wanted)) break;
    if (is_blank(fields)) {
      if (fields.size() == records_.width() && blanks++ == 0) first_blank = records_.line();
      continue;
    }
    add_blanks();
    records_.require_width(fields);
    add_row(fields, records_.numbers(), records_.line());
  }
  if (options_.missing != "refuse" && records_.width() > 1) add_blanks();
}

Dataset TableReader::finish_share() {
  if (table_.marks.has_comma() && !choice_.outline()->form.decimal_comma)
    parts_.fail("has numbers with a decimal comma, and with a point: use the same mark in all");
  Dataset share = dense_rows(std::move(data_.value), columns_.size());
  share.form = layout_.form;
  return share;
}

Dataset TableReader::read() {
  if (Fields names; layout_.form.header) records_.next(names);
  read_records();
  while (parts_.next()) {
    read_header();
    read_records();
  }
  if (missing_ > 0 && options_.missing == "refuse" && !table_.trained) refuse_missing();
  if (choice_.outline()) return finish_share();
  refuse_thousands();
  if (choice_.passed() == 0 && data_.gaps.empty())
    parts_.fail(weightless_ > 0 ? "has no row with a weight above 0"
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
  if (!table_.trained) suspicious_->add_notes(data_);
  if (!table_.trained) row_fields_->add_notes(data_);
  if (choice_.is_outline() && !options_.own_rows)  // it has no values for refuse_identifiers()
    for (std::size_t j = 0; j < columns_.size(); ++j)
      refuse_identifier(data_.form, data_.form.variables[j], suspicious_->measured(j),
                        parts_.name(), true);
  // matrix_factorization ignores labels, but its rows must have some.
  while (!table_.trained && !options_.needs_label && data_.label.size() < choice_.passed())
    data_.label.push_back(0);
  return std::move(data_);
}

void TableReader::describe() {
  std::string text = counted(choice_.passed(), "row") + " of " + counted(data_.columns, "column");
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
  if (dropped_ * kRowsPerLoss > choice_.passed())
    data_.remarks.push_back({"left out more than a quarter of its rows for missing values"});
  if (none_labels_) data_.notes.emplace_back(kNoneIsMissing);
  if (weightless_ > 0)
    data_.notes.push_back("left out " + counted(weightless_, "row") + " with weight 0");
  if (!first_total_.empty()) {
    data_.notes.push_back(first_total_ + " looks like a total of other rows, but was read as data");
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

Dataset parse_csv(Parts& parts, const TableOptions& options, LabelKind kind, const DataStore& store,
                  const Dataset* trained) {
  return TableReader(parts, options, kind, store, trained).read();
}

}  // namespace starling::data
