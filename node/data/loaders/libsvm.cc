#include <algorithm>
#include <optional>

#include "node/data/doubts.h"
#include "node/data/loaders/lines_ahead.h"
#include "node/data/loaders/numbers.h"
#include "node/data/loaders/parts.h"
#include "topology/text.h"

namespace starling::data {
namespace {

constexpr std::uint64_t kManyColumns = 1'000'000, kManyColumnsPerValue = 10'000;

bool is_gap(char c) { return c == ' ' || c == '\t'; }

void skip_gap(std::string_view& line) {
  while (!line.empty() && is_gap(line.front())) line.remove_prefix(1);
}

// Removes the next word from `line`; empty at the end.
std::string_view word(std::string_view& line) {
  skip_gap(line);
  const std::string_view result(line.begin(), std::ranges::find_if(line, is_gap));
  line.remove_prefix(result.size());
  return result;
}

// Removes "index:" from the front of `text`.
[[gnu::always_inline]] inline bool take_index(std::string_view& text, std::uint64_t& index) {
  index = 0;
  const std::size_t colon = append_digits(text, 0, index);
  if (colon == 0 || colon == text.size() || text[colon] != ':') return false;
  if (colon > kExactDigits && !number_in<std::uint64_t>(text.substr(0, colon))) return false;
  text.remove_prefix(colon + 1);
  return true;
}

// The "index:value" of a row.
struct Pairs {
  std::vector<std::uint32_t> columns;  // index - 1
  std::vector<double> values;
  std::uint64_t first = 0, last = 0;  // indices

  // Returns what is wrong, or nothing.
  std::string parse(std::string_view line) {
    columns.clear();
    values.clear();
    for (; !line.empty(); skip_gap(line)) {
      std::string_view pair = line;
      std::uint64_t index = 0;
      double value = 0;
      if (!take_index(line, index) || !take_number(line, value) ||
          !(line.empty() || is_gap(line.front())))
        return in_quotes(word(pair)) + " is not index:value";
      if (index > kMaxColumns)
        return "index " + std::to_string(index) + ": expected 1 to " + std::to_string(kMaxColumns);
      if (values.empty())
        first = index;
      else if (index <= last)
        return "index " + std::to_string(index) + " after " + std::to_string(last) +
               ": indices must ascend";
      last = index;
      columns.push_back(static_cast<std::uint32_t>(index - 1));
      values.push_back(value);
    }
    return {};
  }
};

// Removes the "qid:N" that may follow a label, and the gaps around it.
bool skip_query(std::string_view& line) {
  skip_gap(line);
  if (!line.starts_with("qid:")) return false;
  word(line);
  skip_gap(line);
  return true;
}

bool parse_ahead(std::string_view line, Pairs& pairs) {
  line = line.substr(0, line.find('#'));
  word(line);
  skip_query(line);
  return pairs.parse(line).empty();
}

// For a model that was trained without indices, and rows that lack its first and its last column.
bool is_said_to_count_from_zero(const Parts& parts, const TableOptions& options) {
  const Doubt one{"first_index", "1"}, zero{"first_index", "0"};
  if (one.is_accepted(options.accept)) return false;
  if (zero.is_accepted(options.accept)) return true;
  parts.fail(
      "its indices fit the model if they count from 0, as scikit-learn's do, and also from 1: "
      "if they count from 0, " +
      zero.advice_for_new_rows(options.accept) + "; if they count from 1, use " +
      double_quoted(one.entry()) + " instead");
}

// A file whose first column is empty has no index 0, although it may count from 0.
//
// declared  by the comment of scikit-learn
bool counts_from_zero(const Parts& parts, const Dataset& data, std::optional<bool> declared,
                      const Dataset* trained, const TableOptions& options) {
  const bool has_zero = data.form.from_zero;
  if (!trained) return has_zero || declared == true;
  const std::uint64_t columns = trained->columns - trained->intercept;
  const bool has_indices = trained->form.variables.empty() && !trained->form.is_matrix;
  if (!has_indices)
    return has_zero ||
           (declared ? *declared
                     : data.columns < columns && is_said_to_count_from_zero(parts, options));
  // An older model has read a file with this comment, but without an index 0, as counting from 1.
  if (declared == true) return has_zero || trained->form.from_zero || data.columns != columns;
  if (declared && !has_zero) return false;
  if (has_zero ? !trained->form.from_zero && data.columns + 1 != columns
               : trained->form.from_zero && data.columns == columns)
    parts.fail(
        std::string("its indices seem to count from ") +
        (has_zero ? "0, but those of the training from 1" : "1, but those of the training from 0") +
        ": write both files with the same zero_based, and with a comment");
  return has_zero || trained->form.from_zero;
}

void count_from_zero(Dataset& data) {
  for (std::uint32_t& column : data.column.writable()) ++column;
  ++data.columns;
  data.description = "the indices count from 0";
}

// A column is the index - 1 until count_from_zero().
class LibsvmReader {
 public:
  LibsvmReader(Parts& parts, const DataStore& store, const Dataset* trained,
               const TableOptions& options)
      : parts_(parts), choice_(parts.choice()), trained_(trained), options_(options), data_(store) {
    parts.mark_sparse();
    data_.row_begin.push_back(0);
  }

  Dataset read() {
    read_part();
    while (parts_.next()) {
      if (!is_libsvm(parts_.source().peek())) parts_.fail_unlike("is a table", "is LIBSVM");
      read_part();
    }
    if (const Dataset* outline = choice_.outline()) {
      if (outline->form.from_zero) count_from_zero(data_);
      if (data_.columns > outline->columns || data_.form.from_zero > outline->form.from_zero)
        parts_.fail_changed();
      data_.columns = outline->columns;
      return std::move(data_);
    }
    if (data_.label.empty()) parts_.fail("has no rows");
    if (parsed_ == 0) parts_.fail("has no 'index:value' in any row");
    data_.form.from_zero = counts_from_zero(parts_, data_, declared_, trained_, options_);
    if (data_.form.from_zero) count_from_zero(data_);
    // A model has a parameter for each column. A wrong index must not cost gigabytes.
    static_assert(kMaxColumns / kManyColumnsPerValue < kOutlineValues);
    if (data_.columns > kManyColumns && data_.columns / kManyColumnsPerValue > parsed_)
      parts_.fail("index " + std::to_string(data_.columns) + " in a file with only " +
                  std::to_string(parsed_) +
                  " values: almost every column would be empty; is the index correct?");
    return std::move(data_);
  }

 private:
  void read_part() {
    Source& source = parts_.source();
    std::string_view line;
    ahead_.forget();
    while (!choice_.has_all() && source.line(line)) {
      const std::size_t bytes = line.size();
      if (line.starts_with("# Column indices are "))
        declared_ = line.find("zero-based") != line.npos;
      skip_gap(line);
      if (line.empty() || line.front() == '#') {
        source.skip_line(bytes);
        continue;
      }
      if (parts_.is_full(data_) && is_repeatable_) hand_over();
      if (choice_.wants_next() || choice_.is_outline())
        read_row(line.substr(0, line.find('#')), ahead_.find(source, line, choice_, parse_ahead));
      choice_.pass();
    }
  }

  // Only the whole file shows its first index. An outline finds it, which a pipe does not allow.
  void hand_over() {
    if (!from_zero_) {
      Parts again(parts_.whole(), RowChoice::none());
      from_zero_ = LibsvmReader(again, {}, trained_, options_).read().form.from_zero;
    }
    Dataset block;
    block.columns = std::max<std::uint64_t>(data_.columns, 1);
    block.row_begin = std::move(data_.row_begin);
    block.column = std::move(data_.column);
    block.value = std::move(data_.value);
    if (*from_zero_) count_from_zero(block);
    parts_.sink(std::move(block));
    data_.row_begin.push_back(0);
  }

  // parsed  its pairs, or null
  void read_row(std::string_view line, const Pairs* parsed) {
    read_label(line);
    if (skip_query(line) && data_.notes.empty())
      data_.notes.emplace_back("left out qid, the number of the query");
    if (choice_.is_outline() && parsed_ >= kOutlineValues && read_ends(line)) return;
    if (!parsed)
      if (const std::string wrong = pairs_.parse(line); !wrong.empty()) refuse(wrong);
    const auto& [columns, values, first, last] = parsed ? *parsed : pairs_;
    parsed_ += values.size();
    if (!values.empty()) note_indices(first, last);
    if (choice_.is_outline()) return;
    if (data_.value.size() + values.size() > data_.store().max_values())
      refuse(too_many(data_.store()));
    data_.column.append(columns.data(), columns.size());
    data_.value.append(values.data(), values.size());
    data_.row_begin.push_back(data_.value.size());
  }

  void read_label(std::string_view& line) {
    const auto first = word(line);
    double label = 0;
    if (!parse_number(first, label)) {
      const bool several = first.find(':') != first.npos ||
                           (first.find(',') != first.npos && line.find(':') != line.npos);
      refuse(in_quotes(first) + " is not a label: expected " +
             (several ? "one label in front of each row; write one file for each label of a "
                        "multilabel problem"
                      : "'label index:value ...', or a table with the separator , ; tab or |"));
    }
    if (!options_.labels && data_.label.size() >= Parts::kBlockValues) data_.label.clear();
    if (data_.label.size() == data_.store().max_values())
      refuse("rows: " + too_many(data_.store()));
    data_.label.push_back(label);
  }

  // Indices ascend, so the first and the last one tell all that an outline needs. False if they
  // are not as expected.
  bool read_ends(std::string_view pairs) {
    while (!pairs.empty() && is_gap(pairs.back())) pairs.remove_suffix(1);
    std::string_view last_pair(std::find_if(pairs.rbegin(), pairs.rend(), is_gap).base(),
                               pairs.end());
    std::uint64_t first = 0, last = 0;
    if (!take_index(pairs, first) || !take_index(last_pair, last) || first > last ||
        last > kMaxColumns)
      return false;
    note_indices(first, last);
    return true;
  }

  void note_indices(std::uint64_t first, std::uint64_t last) {
    data_.columns = std::max(data_.columns, last);
    data_.form.from_zero |= first == 0;
  }

  [[noreturn]] void refuse(const std::string& why) const { parts_.source().fail_line(why); }

  Parts& parts_;
  RowChoice& choice_;
  const Dataset* const trained_;
  const TableOptions& options_;
  const bool is_repeatable_ = parts_.sink && bytes_of(parts_.whole()) > 0;
  Dataset data_;
  std::optional<bool> from_zero_;  // of the whole file, once a block has needed it
  std::optional<bool> declared_;
  std::uint64_t parsed_ = 0;  // values
  Pairs pairs_;
  LinesAhead<Pairs> ahead_;
};

}  // namespace

bool is_libsvm(std::string_view start) {
  while (!start.empty()) {
    std::string_view line = next_line(start);
    line = line.substr(0, line.find('#'));
    const bool separated = line.find_first_of(",;|") != std::string_view::npos;
    const auto label = next_word(line);
    if (separated && label.find_first_not_of("0123456789,") == label.npos &&
        line.find_first_not_of("0123456789.e+-: \r") == line.npos && !label.ends_with(',') &&
        std::ranges::count(line, ':') > 1 &&
        std::ranges::count(line, ':') == std::ranges::count(line, ' '))
      return true;  // with several labels, which the parser explains
    if (double number = 0; !label.empty() && !parse_number(label, number) &&
                           start.substr(0, start.find(':')).find_first_of(",;|") != start.npos)
      return false;  // a title, perhaps with a time of day
    const auto pair = next_word(line);
    if (separated || !pair.empty()) return !separated && pair.find(':') != std::string_view::npos;
  }
  return true;
}

Dataset parse_libsvm(Parts& parts, const DataStore& store, const Dataset* trained,
                     const TableOptions& options) {
  return LibsvmReader(parts, store, trained, options).read();
}

}  // namespace starling::data
