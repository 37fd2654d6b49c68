#include "node/data/loaders/column_reader.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include "node/cli/error.h"
#include "node/data/categories.h"
#include "node/data/classes.h"
#include "node/data/doubts.h"
#include "node/data/loaders/parquet.h"
#include "topology/text.h"

namespace starling::data {

namespace {

constexpr double kMissingValue = std::numeric_limits<double>::quiet_NaN();

// Among numbers this word is a missing value. Next to "mild" and "severe" it is a level.
bool is_none(std::string_view field) { return field.size() == 4 && folded(field) == "none"; }

}  // namespace

bool is_plain_whole(std::string_view field) {
  const std::size_t mark = std::min(field.find_first_of(".,"), field.size());
  return field.find_first_not_of("+-0123456789") >= mark &&
         field.find_first_not_of(".,0", mark) == field.npos;
}

MissingCodes::MissingCodes(const TableOptions& options, const std::string& column,
                           std::uint64_t field) {
  for (const std::string& entry : options.missing_codes) {
    const auto [name, code] = split_assignment(entry);
    if (name.empty() || folded(name) == folded(column) || name == std::to_string(field + 1))
      codes_.push_back(folded(class_name(code, true)));
  }
}

bool MissingCodes::matches(std::string_view text) const {
  return std::ranges::count(codes_, folded(class_name(text, true))) > 0;
}

bool ColumnReader::Table::parse(std::string_view field, double& number) {
  if (parse_number(field, number)) {
    if (!records.decimal_comma() || marks.settled()) return true;
  } else if (!parse_decimal(field, records.decimal_comma(), number)) {
    return false;
  }
  take_mark(field);
  return true;
}

void ColumnReader::Table::take_mark(std::string_view field) {
  if (const std::string complaint = marks.take(field, records.line()); !complaint.empty())
    records.fail(complaint);
}

ColumnReader::ColumnReader(Table& table, Variable& variable, std::uint64_t trained_field)
    : table_(table),
      variable_(variable),
      codes_(table.options, variable.name, trained_field),
      decided_(table.trained || variable.role != Variable::Role::number) {
  if (!decided_) look_at_sample();
}

void ColumnReader::look_at_sample() {
  const auto& sample = table_.records.sample();
  std::size_t numbers = 0, words = 0;
  for (std::size_t row = table_.layout.form.header; row < sample.size(); ++row) {
    if (variable_.field >= sample[row].size()) continue;
    const std::string& field = sample[row][variable_.field];
    if (is_missing(field) || codes_.contains(field)) continue;
    ++(is_value(field, true) || resembles_number(field) ? numbers : words);
  }
  decided_ = numbers + words > 0;
  if (words > numbers) variable_.role = Variable::Role::category;
}

void ColumnReader::refuse(std::string_view field, const std::string& why) const {
  const std::string column =
      variable_.role == Variable::Role::site ? "the site" : table_.layout.title(variable_.field);
  if (field == kNestedField)
    table_.records.fail(column +
                        " has lists of text or of unequal length, records, bytes or spans of time: "
                        "write plain numbers, or set " +
                        longer_list("ignore", table_.options.ignore, {&variable_.name, 1}));
  table_.records.fail(column + ": " + in_quotes(to_utf8(field)) + " " + why);
}

double ColumnReader::read_any(const Fields& fields) {
  if (variable_.role == Variable::Role::site) return 0;
  const std::string_view field = fields[variable_.field];
  if (codes_.contains(field)) return kMissingValue;
  if (variable_.has_levels()) return read_text(field);
  if (double number = 0; table_.parse(field, number) || parse_truth(field, number)) {
    decided_ = true;
    plain_ = variable_.is_term() && codes_.empty() &&
             (!table_.records.decimal_comma() || table_.marks.settled());
    return variable_.is_term() ? number : as_row_term(field, number);
  }
  if (is_missing(field)) {
    saw_none_ |= is_none(field);
    return kMissingValue;
  }
  if (table_.trained || !variable_.is_term()) refuse(field, "is not a number: correct it");
  if (decided_ || saw_none_ || resembles_number(field))
    refuse(field,
           "is not a number: correct it, list it in `missing_codes`, or set categorical or " +
               longer_list("ignore", table_.options.ignore, {&variable_.name, 1}));
  variable_.role = Variable::Role::category;
  return 0;
}

double ColumnReader::skim(const Fields& fields) {
  if (!decided_ || variable_.role != Variable::Role::number || !codes_.empty()) return read(fields);
  const std::string_view field = fields[variable_.field];
  if (field.empty() || field.back() < '0' || field.back() > '9') return read(fields);
  plain_ = !table_.records.decimal_comma() || table_.marks.settled();
  if (!plain_) table_.take_mark(field);
  return 0;
}

double ColumnReader::read_text(std::string_view field) {
  if (is_missing(field)) return is_none(field) ? 0 : kMissingValue;
  if (field.starts_with('#') && (field.ends_with('!') || field.ends_with('?')))
    refuse(field, "is an error of a spreadsheet: correct it, or list it in `missing_codes`");
  if (double number = 0;
      !variable_.declared && !table_.trained && parse_decimal(field, true, number))
    refuse(field,
           "is a number, but the column has text: correct it, list codes in `missing_codes`, or "
           "set categorical or " +
               longer_list("ignore", table_.options.ignore, {&variable_.name, 1}));
  return 0;
}

double ColumnReader::as_row_term(std::string_view field, double number) const {
  if (variable_.role == Variable::Role::weight && number < 0)
    refuse(field, "is negative, but must be a weight");
  if (variable_.role != Variable::Role::exposure) return number;
  if (number <= 0) refuse(field, "is no exposure: expected a number above 0");
  return std::log(number);
}

double ColumnReader::trained_level(std::string_view field, const std::string& name) {
  if (!trained_levels_) trained_levels_.emplace(variable_.levels);
  if (const auto found = trained_levels_->find(name)) {
    positions_.add(field, *found);
    return static_cast<double>(*found);
  }
  if (variable_.role == Variable::Role::site)
    refuse(field, "is an unknown level: expected one of " + double_quoted(variable_.levels));
  if (new_rows_++ == 0) first_new_level_ = name;
  return 0;
}

std::string ColumnReader::note_on_new_levels(std::uint64_t rows) const {
  constexpr std::uint64_t kEnoughRows = 10;
  if (new_rows_ == 0) return {};
  const std::string note =
      table_.layout.title(variable_.field) + " has a level that the training has not seen in " +
      counted(new_rows_, "row") + ", such as " + double_quoted(first_new_level_);
  const Doubt doubt{"new_levels", variable_.name};
  if (2 * new_rows_ > rows && rows >= kEnoughRows && !doubt.is_accepted(table_.options.accept))
    table_.records.fail(note + ": write the levels as in the training, which had " +
                        double_quoted(variable_.levels) + "; if they are new, " +
                        doubt.advice_for_new_rows(table_.options.accept));
  const std::string& reference = variable_.levels.at(0);
  return named_warning("new_levels",
                       note + "; such a level " +
                           (reference.empty() ? "adds nothing to the score"
                                              : "counts as " + double_quoted(reference)));
}

double ColumnReader::add_level(const Fields& fields) {
  constexpr std::size_t kMostUndeclared = 1000;
  const std::string_view field = text_of_level(fields);
  auto& levels = variable_.levels;
  const std::string name = class_name(field, table_.records.decimal_comma());
  if (table_.trained) return trained_level(field, name);
  const auto [first, is_new] = first_spellings_.emplace(name, positions_.entries().size());
  if (is_new && levels.size() == (variable_.declared ? kMaxLevels : kMostUndeclared))
    table_.records.fail(
        table_.layout.title(variable_.field) +
        (variable_.declared ? " has" : " looks like an identifier, with") + " more than " +
        counted(levels.size(), "different value") + ": leave it out with " +
        longer_list("ignore", table_.options.ignore, {&variable_.name, 1}) +
        (variable_.declared ? "" : ", or list it in `categorical` if these are levels"));
  std::size_t position = levels.size();
  if (is_new) {
    levels.push_back(name);
  } else {
    const auto& [other, place] = positions_.entries()[first->second];
    if (!is_plain_whole(other) || !is_plain_whole(field))
      refuse(field, "has the same value as " + in_quotes(to_utf8(other)) +
                        ": write them alike, or put a letter in front if they are two codes");
    position = place;
  }
  positions_.add(field, position);
  return static_cast<double>(position);
}

}  // namespace starling::data
