// Reads a table as a whole, as an outline, or as a share (parts.h).
//
// All three go through the same rules, so they agree on which rows count. Of a row whose values
// nobody keeps, only those fields are read that can change the description of the whole table.

#include <algorithm>
#include <cmath>
#include <limits>
#include <map>
#include <ranges>
#include <set>

#include "node/cli/error.h"
#include "node/data/classes.h"
#include "node/data/doubts.h"
#include "node/data/loaders/column_reader.h"
#include "node/data/loaders/column_source.h"
#include "node/data/loaders/dates.h"
#include "node/data/loaders/first_rows.h"
#include "node/data/loaders/parts.h"
#include "node/data/loaders/row_fields.h"
#include "node/data/loaders/totals.h"
#include "node/data/loaders/trained_layout.h"
#include "node/studies/data/disclosure.h"
#include "topology/text.h"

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
    TableOptions for_layout = options;
    for_layout.own_rows &= !parts.is_dealt();  // what only a site may do or lack
    layout_ = layout_of(records_, source.name(), for_layout, trained);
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
    first_rows_.emplace(layout_, options);
    totals_.emplace(columns_.size() + 1, [this](std::uint64_t line) { return place(line); });
    measured_.resize(columns_.size());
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
  void choose_texts();
  bool is_complete() const;
  void hand_over();
  bool read_variables(const Fields& fields, std::span<const double> numbers, std::uint64_t line);
  void add_row(const Fields& fields, std::span<const double> numbers, std::uint64_t line);
  bool lacks_label(std::string_view field) const;
  double label(std::string_view field);
  void count_missing(std::size_t column, std::uint64_t line);
  void refuse_missing() const;
  void watch_row(const Fields& fields, std::uint64_t line, bool is_complete, bool is_used);
  std::span<const double> summed_numbers(const Fields& fields, bool is_parsed);
  void end_part();
  std::string doubt_of_marks() const;
  std::string doubt_of_none() const;
  std::string doubt_of_exposures() const;
  std::string doubt_of_totals() const;
  void judge_doubts();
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
  std::optional<FirstRows> first_rows_;
  std::optional<Totals> totals_;
  std::vector<double> summed_, exposures_;
  Record last_skimmed_;                  // empty: Records::last_in_full() has it
  std::vector<std::uint64_t> measured_;  // values of each category in the rows that count
  std::vector<std::size_t> skimmed_;     // the columns to read in a row that is not complete
  Records::Wanted wanted_ = Records::Wanted::all;  // of such a row
  bool every_line_counts_ = false;                 // the outline of this share has left out no row
  bool has_skimmed_ = false;
  std::map<std::string, double, std::less<>> spellings_;  // of the first classes -> position

  std::map<std::string, std::size_t, std::less<>> classes_;  // name -> position in class_names
  std::set<std::string> declared_;
  bool utf8_ = true;
  std::uint64_t missing_ = 0, dropped_ = 0, filled_ = 0;  // values, rows, values
  std::uint64_t weightless_ = 0;
  std::string first_missing_, first_none_, none_;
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
      refuse(options_.event.empty() ? " is not a number: list it in `missing_codes`, or choose "
                                      "another column with label, or an "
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
              (first_none_.empty() ? "" : std::string("; ") + kNoneIsMissing));
}

// Whether all numbers of the next row are parsed.
bool TableReader::is_complete() const {
  return choice_.wants_next() || choice_.checks_all() || parts_.source().has_binary_rows() ||
         (choice_.is_outline() && (first_rows_->wants_more() || totals_->is_at_start_of_part()));
}

// A missing value that is refused can wait for the node that has its row.
void TableReader::choose_skimmed() {
  skimmed_.clear();
  for (std::size_t j = 0; j < columns_.size(); ++j)
    if (options_.missing != "refuse" || !columns_[j].is_plain()) skimmed_.push_back(j);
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

// Of a binary table, whose numbers need no text once they can teach nothing.
void TableReader::choose_texts() {
  if (first_rows_->wants_more()) return;
  std::vector<std::uint8_t> needed(records_.width());
  for (const auto& [column, variable] : std::views::zip(columns_, layout_.form.variables))
    if (!column.is_plain() && variable.role != Variable::Role::site) needed[variable.field] = 1;
  const RowFields& others = layout_.row_fields;
  for (const auto field : {layout_.label, others.time, others.entry, others.cluster, others.trials})
    if (field) needed[*field] = 1;
  for (const std::size_t field : others.strata) needed[field] = 1;
  records_.spare_text_except(std::move(needed));
}

void TableReader::hand_over() {
  Dataset block = dense_rows(std::move(data_.value), columns_.size());
  block.form = layout_.form;
  block.fills_missing = fill_;
  parts_.sink(std::move(block));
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
    row_[j] = columns_[j].skim(fields);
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
    if (first_none_.empty() && (kind_ == LabelKind::classes || options_.survival) &&
        folded(field) == "none" && !label_codes_->contains(field)) {
      first_none_ = place(line);
      none_ = field;
    }
  } else if (layout_.label && !usable && options_.keeps_dropped_classes &&
             kind_ == LabelKind::classes) {
    label(fields[*layout_.label]);
  }
  const std::uint64_t held =
      keeps ? data_.value.size() + data_.gaps.size() + row_.size() : choice_.passed();
  if (held > data_.store().max_values()) records_.fail(too_many(data_.store()));
  const bool weighted = variables.back().role == Variable::Role::weight;
  const bool is_used = usable && !(weighted && row_.back() == 0) && row_fields_->trials() != 0;
  if (!choice_.outline()) watch_row(fields, line, complete, is_used);
  if (weighted && !options_.weights.empty()) row_.back() *= row_fields_->trials();
  if (usable && layout_.label && row_fields_->trials() == 0) label(fields[*layout_.label]);
  if (!is_used) {
    ++(usable ? weightless_ : dropped_);
    if (!options_.labels) data_.gaps.push_back(choice_.passed());
    return;
  }
  choice_.pass();
  if (choice_.outline() && !keeps) return;
  const auto find_level = [&](std::size_t j) {
    if (variables[j].role == Variable::Role::exposure && !choice_.outline() && !table_.trained)
      exposures_.push_back(std::round(std::exp(row_[j])));
    if (!variables[j].has_levels() || std::isnan(row_[j])) return;
    row_[j] = columns_[j].level(fields);
    ++measured_[j];
  };
  if (complete)
    for (std::size_t j = 0; j < columns_.size(); ++j) find_level(j);
  else
    std::ranges::for_each(skimmed_, find_level);
  if (parts_.is_full(data_)) hand_over();
  if (keeps) data_.value.append(row_.data(), row_.size());
  if (choice_.outline()) return;
  row_fields_->append_to(data_);
  filled_ += missing_ - missing;
  if (layout_.label) data_.label.push_back(label(fields[*layout_.label]));
}

void TableReader::watch_row(const Fields& fields, std::uint64_t line, bool is_complete,
                            bool is_used) {
  if (first_rows_->wants_more()) first_rows_->add(fields, row_, line);
  if (!options_.labels) return;
  if (!is_complete && records_.has_taken_less())
    last_skimmed_.clear();
  else if (!is_complete)
    last_skimmed_.assign(fields.begin(), fields.end());
  const Variable& first = layout_.form.variables[0];
  const bool is_known_level = table_.trained && first.has_levels() && first.field == 0;
  totals_->add({is_complete ? summed_numbers(fields, true) : std::span<const double>(),
                is_known_level || layout_.label == 0U ? "" : fields[0], line, is_used});
}

// Those of the variables and of the label, as the file has them.
//
// is_parsed  row_ has this row
std::span<const double> TableReader::summed_numbers(const Fields& fields, bool is_parsed) {
  const auto number_in_field = [&](std::size_t field) {
    double number = 0;
    return parse_decimal(fields[field], records_.decimal_comma(), number)
               ? number
               : std::numeric_limits<double>::quiet_NaN();
  };
  summed_ = row_;
  const auto& variables = layout_.form.variables;
  for (std::size_t j = is_parsed && variables.back().is_term() ? row_.size() : 0; j < row_.size();
       ++j)
    if (variables[j].has_levels())
      summed_[j] = 0;
    else if (!is_parsed || variables[j].role == Variable::Role::exposure)
      summed_[j] = number_in_field(variables[j].field);
  const bool has_values = layout_.label && kind_ == LabelKind::values && !options_.survival;
  summed_.push_back(has_values ? number_in_field(*layout_.label) : 0);
  return summed_;
}

void TableReader::end_part() {
  if (!totals_->lacks_last_numbers()) return totals_->end_part({});
  const Fields last = last_skimmed_.empty() ? records_.last_in_full()
                                            : Fields(last_skimmed_.begin(), last_skimmed_.end());
  totals_->end_part(summed_numbers(last, false));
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
    if (parts_.source().has_binary_rows() && record % kRowsPerChoice == 0) choose_texts();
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
  end_part();
}

// All marks of the file may separate thousands. A point is the usual decimal mark, so it needs a
// further sign: the semicolons of countries with a decimal comma, or that of FirstRows.
std::string TableReader::doubt_of_marks() const {
  const std::string example(table_.marks.maybe_thousands());
  const bool is_unclear = example.contains(',')
                              ? !table_.trained || !table_.trained->form.decimal_comma
                              : !example.empty() && records_.separator() == ';';
  if (!is_unclear || Doubt{"thousands", {}}.is_accepted(options_.accept)) return {};
  return "line " + std::to_string(table_.marks.first_line()) + ": " +
         two_readings_of(example, options_, table_.trained != nullptr);
}

// Python writes None for a missing value, but next to "mild" and "severe" it is a class.
std::string TableReader::doubt_of_none() const {
  if (first_none_.empty() || !options_.classes.empty()) return {};
  std::vector<std::string> names(std::from_range, classes_ | std::views::keys);
  if (options_.survival && !options_.event.empty() && !Threshold::of(options_))
    names.push_back(options_.event);
  if (std::ranges::all_of(names, [](const std::string& name) { return is_value(name, true); }))
    return {};
  const std::string code = layout_.name(layout_.form.label_field) + "=" + none_;
  return first_none_ + ": the label " + in_quotes(none_) +
         " can be a class or a missing value: set " + longer_list("classes", names, {&none_, 1}) +
         ", or set " + longer_list("missing_codes", options_.missing_codes, {&code, 1});
}

// The person-years of a rate table may be large and alike, so only packed dates are sure.
std::string TableReader::doubt_of_exposures() const {
  if (!are_packed_dates(exposures_)) return {};
  const auto exposure =
      std::ranges::find(layout_.form.variables, Variable::Role::exposure, &Variable::role);
  return doubt_of_dates(layout_, exposure->field, exposures_, options_);
}

std::string TableReader::doubt_of_totals() const {
  const std::string found = totals_->found();
  if (found.empty()) return {};
  const Doubt doubt{"totals", {}};
  return found + ": remove it; if it is a row like the others, " +
         (table_.trained ? doubt.advice_for_new_rows(options_.accept)
                         : doubt.advice(options_.accept));
}

// Only all parts can confirm a doubt, and only all their numbers a total.
void TableReader::judge_doubts() {
  const bool has_model = table_.trained != nullptr;
  const bool seeks_totals =
      options_.needs_label && !Doubt{"totals", {}}.is_accepted(options_.accept);
  std::vector<std::string> doubts{first_rows_->doubt_of_thousands(has_model), doubt_of_marks()};
  if (seeks_totals && !has_skimmed_) doubts.push_back(doubt_of_totals());
  if (!has_model && !OfferedTable::has(parts_.name()))  // whose formula lists the terms
    doubts.push_back(first_rows_->doubt_of_row_numbers());
  if (!has_model)
    doubts.append_range(std::array{first_rows_->doubt_of_nines(), doubt_of_none(),
                                   doubt_of_exposures(), row_fields_->doubt(data_)});
  std::erase(doubts, "");
  const bool is_dealt = parts_.is_dealt();
  if (!is_dealt && !doubts.empty()) parts_.fail(doubts.front());
  if ((seeks_totals && (is_dealt || has_skimmed_) && totals_->is_suspect()) ||
      (is_dealt && (!doubts.empty() || first_rows_->is_suspect())))
    parts_.mark_suspect();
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
  if (!choice_.is_probe()) judge_doubts();
  if (choice_.is_outline() && !options_.own_rows)  // it has no values for refuse_identifiers()
    for (std::size_t j = 0; j < columns_.size(); ++j)
      refuse_identifier(data_.form, data_.form.variables[j], measured_[j], parts_.name(), true,
                        options_.ignore);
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
    data_.remarks.push_back({named_warning(
        "many_missing", "left out more than a quarter of its rows for missing values")});
  for (const Variable& variable : data_.form.variables)
    if (fill_ && !table_.trained && variable.is_term() &&
        variable.missing * (kRowsPerLoss + 1) > choice_.passed() + dropped_)
      data_.remarks.push_back(
          {named_warning("many_missing",
                         data_.form.title(variable) +
                             " is missing in more than a quarter of the rows, and was filled in")});
  for (const ColumnReader& column : columns_)
    if (std::string note = column.note_on_new_levels(choice_.passed()); !note.empty())
      data_.notes.push_back(std::move(note));
  if (!first_none_.empty()) data_.notes.emplace_back(kNoneIsMissing);
  if (weightless_ > 0)
    data_.notes.push_back("left out " + counted(weightless_, "row") + " with weight 0");
  if (filled_ > 0 && !table_.trained)
    data_.notes.push_back(counted(filled_, "missing value") +
                          " replaced by the mean of the column");
  data_.notes.insert(data_.notes.end(), layout_.notes.begin(), layout_.notes.end());
}

}  // namespace

Dataset parse_csv(Parts& parts, const TableOptions& options, LabelKind kind, const DataStore& store,
                  const Dataset* trained) {
  return TableReader(parts, options, kind, store, trained).read();
}

}  // namespace starling::data
