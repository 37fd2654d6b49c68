#include "node/data/loaders/table_layout.h"

#include <algorithm>
#include <charconv>
#include <set>

#include "node/cli/error.h"
#include "topology/text.h"

namespace starling::data {
namespace {

class Planner {
 public:
  Planner(const Records& records, const std::string& file, const TableOptions& options,
          const Dataset* trained)
      : records_(records),
        width_(records.width()),
        file_(file),
        options_(options),
        first_(records.sample().front()) {
    align_first();
    while (used_ > 0 && blank(used_ - 1)) --used_;
    plan_.header = has_header();
    if (plan_.header)
      for (const std::string& name : first_) plan_.names.push_back(to_utf8(name));
    if (plan_.header && options.header == "auto" && counts())
      plan_.notes.push_back(
          "the first line counts 0, 1, 2, ...: it was read as the names of the columns");
    if (trained) trained_columns_ = trained->columns - (trained->intercept ? 1 : 0);
    if (trained && plan_.header && !trained->column_names.empty()) by_name_ = trained;
  }

  TableLayout plan() {
    choose_label();
    choose_features();
    if (!options_.labels) plan_.label.reset();
    return std::move(plan_);
  }

 private:
  [[noreturn]] void fail(const std::string& why) const { throw ConfigError(file_ + ": " + why); }

  bool is_number(const std::string& field) const {
    double number = 0;
    return parse_decimal(field, records_.decimal_comma(), number);
  }
  bool is_text(const std::string& field) const {
    return !is_missing(field) && !is_value(field, records_.decimal_comma());
  }

  // Whether a field below the first record passes the test.
  template <class Test>
  bool below(std::size_t column, Test test) const {
    const auto& rows = records_.sample();
    return std::any_of(rows.begin() + 1, rows.end(),
                       [&](const Record& row) { return column < row.size() && test(row[column]); });
  }
  // Neither a name nor a value: the lines end with a separator.
  bool blank(std::size_t column) const {
    return first_[column].empty() &&
           !below(column, [](const std::string& field) { return !field.empty(); });
  }
  bool repeated_below(std::size_t column) const {
    return below(column, [&](const std::string& field) { return field == first_[column]; });
  }
  bool above_numbers(std::size_t column) const {
    return below(column, [&](const std::string& field) { return is_number(field); }) &&
           !below(column, [&](const std::string& field) { return is_text(field); });
  }

  // R writes no name above the names of the rows. Other programs end only some of the lines with a
  // separator.
  void align_first() {
    while (first_.size() > width_ && first_.back().empty()) first_.pop_back();
    if (first_.size() + 1 == width_) {
      first_.push_back("");
      if (!blank(width_ - 1)) std::rotate(first_.begin(), first_.end() - 1, first_.end());
    }
    if (first_.size() != width_)
      fail("the first line has " + counted(records_.sample().front().size(), "field") +
           ", but most lines have " + std::to_string(width_) +
           ": remove lines that are not part of the table");
    const auto filled = std::count_if(first_.begin(), first_.end(),
                                      [](const std::string& field) { return !field.empty(); });
    if (width_ > 2 && filled == 1 && records_.sample().size() > 1)
      fail("the first line has only the text " +
           double_quoted(to_utf8(*std::max_element(first_.begin(), first_.end()))) +
           ": remove lines above the names of the columns");
    used_ = width_;
  }

  bool has_header() const {
    if (options_.header != "auto") return options_.header == "true";
    if (names_a_column() || counts()) return true;
    bool number = false, text = false, name = false, data = false;
    for (std::size_t column = 0; column < width_; ++column) {
      const std::string& field = first_[column];
      number = number || is_number(field);
      if (is_text(field)) {
        text = true;
        name = name || above_numbers(column);
        data = data || repeated_below(column);
      } else {
        data = data || !field.empty();
      }
    }
    if (name && number)
      fail(
          "the first line has numbers, and a text above numbers: set header = \"true\" if it has "
          "the names of the columns, else correct the text");
    return text && (name || !data);
  }

  // Whether the user has chosen a column by a name in the first record.
  bool names_a_column() const {
    const auto named = [&](const std::string& name) {
      return !name.empty() && !is_number(name) &&
             std::any_of(first_.begin(), first_.end(),
                         [&](const std::string& field) { return to_utf8(field) == name; });
    };
    return named(options_.label) ||
           std::any_of(options_.columns.begin(), options_.columns.end(), named) ||
           std::any_of(options_.ignore.begin(), options_.ignore.end(), named);
  }

  // pandas numbers columns without names: 0, 1, 2, ..., perhaps next to others with a name. A row
  // of data may begin with 0, 1, too.
  bool counts() const {
    std::size_t next = 0;
    for (std::size_t column = 0; column < width_; ++column) {
      if (first_[column] == std::to_string(next))
        ++next;
      else if (is_text(first_[column]) ? repeated_below(column) : !first_[column].empty())
        return false;
    }
    const auto& rows = records_.sample();
    return next >= 3 || (next == 2 && first_[0].empty() && rows.size() > 1 && rows[1][0] == "0");
  }

  std::optional<std::size_t> find(const std::string& wanted) const {
    const auto& names = plan_.names;
    const auto found = std::find(names.begin(), names.end(), wanted);
    if (found != names.end() && !wanted.empty()) {
      if (std::find(found + 1, names.end(), wanted) != names.end())
        fail("two columns have the name " + double_quoted(wanted) + ": rename one of them");
      return static_cast<std::size_t>(found - names.begin());
    }
    std::size_t number = 0;
    const char* const end = wanted.data() + wanted.size();
    const auto [stop, error] = std::from_chars(wanted.data(), end, number);
    if (error != std::errc() || stop != end || number < 1 || number > width_) return {};
    return number - 1;
  }
  // Finds a column by its name, or by its number from 1.
  std::size_t find(const std::string& key, const std::string& wanted) const {
    if (const auto found = find(wanted)) return *found;
    std::vector<std::string> shown;
    for (const std::string& name : plan_.names) shown.push_back(printable(name));
    const std::vector<std::string_view> names(shown.begin(), shown.end());
    fail(key + " = " + double_quoted(wanted) + ": no such column" + did_you_mean(wanted, names) +
         (plan_.header ? "; the columns are " + double_quoted(plan_.names)
                       : "; the first line has no names, so expected a number from 1 to " +
                             std::to_string(width_)));
  }

  void choose_label() {
    if (by_name_) {
      plan_.label = find(options_.label.empty() ? by_name_->label_name : options_.label);
    } else if (!options_.label.empty()) {
      plan_.label = find("label", options_.label);
    } else if (trained_columns_ != used_ - std::min(used_, options_.ignore.size())) {
      plan_.label = used_ - 1;
    }
  }

  void choose_features() {
    if (by_name_) {
      for (std::size_t k = 0; k < trained_columns_; ++k) {
        const auto found = find(by_name_->column_names[k]);
        if (!found)
          fail("has no column " + double_quoted(by_name_->column_names[k]) +
               ", but the training data have; the columns are " + double_quoted(plan_.names));
        plan_.features.push_back(*found);
      }
      return;
    }
    std::set<std::size_t> ignored;
    if (plan_.label) ignored.insert(*plan_.label);
    for (const std::string& name : options_.ignore) ignored.insert(find("ignore", name));
    const auto add = [&](std::size_t column) {
      if (ignored.insert(column).second) plan_.features.push_back(column);
    };
    for (const std::string& name : options_.columns) add(find("columns", name));
    if (options_.columns.empty())
      for (std::size_t column = 0; column < used_; ++column)
        if (!ignored.contains(column) && !leave_out(column)) add(column);
    if (plan_.features.empty()) fail("no column is left besides the label");
    refuse_equal_names();
  }

  // Leaves out row numbers and blank columns, and says so.
  bool leave_out(std::size_t column) {
    if (!plan_.header) return false;
    const std::string& name = plan_.names[column];
    if (!name.empty() && !(column == 0 && name == "Unnamed: 0")) return false;
    const std::string number = std::to_string(column + 1);
    if (column == 0)
      plan_.notes.push_back("left out column 1, which has no name: it probably numbers the rows");
    else if (blank(column))
      plan_.notes.push_back("left out column " + number + ", which has no name and no values");
    else
      fail("column " + number + " has no name: give it one, or set ignore = \"" + number + "\"");
    return true;
  }

  void refuse_equal_names() const {
    std::set<std::string> seen;
    for (const std::size_t column : plan_.features)
      if (plan_.header && !seen.insert(plan_.names[column]).second)
        fail("two columns have the name " + double_quoted(plan_.names[column]) +
             ": rename one of them, or leave one out by its number: ignore = \"" +
             std::to_string(column + 1) + "\"");
  }

  const Records& records_;
  const std::size_t width_;
  const std::string& file_;
  const TableOptions& options_;
  Record first_;
  std::size_t used_ = 0;  // without blank columns at the end
  TableLayout plan_;
  std::uint64_t trained_columns_ = 0;  // 0: this is no test data
  const Dataset* by_name_ = nullptr;   // training data whose columns are found by name
};

}  // namespace

std::string TableLayout::name(std::size_t field) const {
  return names.empty() || names[field].empty() ? std::to_string(field + 1) : names[field];
}

std::string TableLayout::title(std::size_t field) const {
  return "column " + (names.empty() || names[field].empty() ? std::to_string(field + 1)
                                                            : double_quoted(names[field]));
}

TableLayout layout_of(const Records& records, const std::string& file, const TableOptions& options,
                      const Dataset* trained) {
  return Planner(records, file, options, trained).plan();
}

}  // namespace starling::data
