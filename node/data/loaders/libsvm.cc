#include <charconv>
#include <optional>

#include "node/data/loaders/loaders.h"

namespace starling::data {
namespace {

constexpr std::uint64_t kManyColumns = 1'000'000, kManyColumnsPerValue = 10'000;

// Removes the next word from `line`; empty at the end.
std::string_view word(std::string_view& line) {
  const auto begin = line.find_first_not_of(" \t");
  if (begin == std::string_view::npos) return line = {};
  line.remove_prefix(begin);
  const auto result = line.substr(0, line.find_first_of(" \t"));
  line.remove_prefix(result.size());
  return result;
}

// Appends one "index:value". `last` is the previous index of the row. The column is the index - 1
// until count_from_zero().
void append(Source& source, std::string_view pair, std::optional<std::uint64_t>& last,
            Dataset& data) {
  const auto colon = pair.find(':');
  std::uint64_t index = 0;
  double value = 0;
  const char* end = pair.data() + std::min(colon, pair.size());
  const auto [stop, error] = std::from_chars(pair.data(), end, index);
  if (colon == std::string_view::npos || error != std::errc() || stop != end ||
      !parse_number(pair.substr(colon + 1), value))
    source.fail_line(in_quotes(pair) + " is not index:value");
  if (index > kMaxColumns)
    source.fail_line("index " + std::to_string(index) + ": expected 1 to " +
                     std::to_string(kMaxColumns));
  if (last && index <= *last)
    source.fail_line("index " + std::to_string(index) + " after " + std::to_string(*last) +
                     ": indices must ascend");
  if (data.value.size() == data.store().max_values()) source.fail_line(too_many(data.store()));
  data.column.push_back(static_cast<std::uint32_t>(index - 1));
  data.value.push_back(value);
  data.columns = std::max(data.columns, index);
  data.form.from_zero |= index == 0;
  last = index;
}

// A file whose first column is empty has no index 0, although it may count from 0.
//
// declared  by the comment of scikit-learn
bool counts_from_zero(const Source& source, Dataset& data, std::optional<bool> declared,
                      const Dataset* trained) {
  const bool has_zero = data.form.from_zero;
  if (!trained) return has_zero || declared == true;
  const std::uint64_t columns = trained->columns - trained->intercept;
  const bool is_table = !trained->form.variables.empty();
  // An older model has read a file with this comment, but without an index 0, as counting from 1.
  if (declared == true) return has_zero || trained->form.from_zero || data.columns != columns;
  if (declared && !has_zero) return false;
  if (has_zero ? !trained->form.from_zero && !is_table && data.columns + 1 != columns
               : trained->form.from_zero && data.columns == columns)
    source.fail(
        std::string("its indices seem to count from ") +
        (has_zero ? "0, but those of the training from 1" : "1, but those of the training from 0") +
        ": write both files with the same zero_based, and with a comment");
  if (!has_zero && is_table && data.columns < columns)
    data.notes.emplace_back("no index is 0, so the indices were read as counting from 1");
  return has_zero || trained->form.from_zero;
}

void count_from_zero(Dataset& data) {
  for (std::uint32_t& column : data.column.writable()) ++column;
  ++data.columns;
  data.description = "the indices count from 0";
}

}  // namespace

Dataset parse_libsvm(Source& source, const DataStore& store, const Dataset* trained) {
  Dataset data(store);
  data.row_begin.push_back(0);
  std::string_view line;
  std::optional<bool> declared;
  while (source.line(line)) {
    const std::size_t bytes = line.size();
    if (line.starts_with("# Column indices are ")) declared = line.find("zero-based") != line.npos;
    line = line.substr(0, line.find('#'));
    const auto first = word(line);
    if (first.empty()) {
      source.skip_line(bytes);
      continue;
    }
    double label = 0;
    if (first.find(':') != first.npos ||
        (first.find(',') != first.npos && line.find(':') != line.npos))
      source.fail_line(in_quotes(first) + " is not a label: expected one label in front of each " +
                       "row; write one file for each label of a multilabel problem");
    if (!parse_number(first, label))
      source.fail_line(in_quotes(first) +
                       " is not a label: expected 'label index:value ...', or a table with "
                       "the separator , ; tab or |");
    if (data.label.size() == store.max_values()) source.fail_line("rows: " + too_many(store));
    auto pair = word(line);
    if (pair.starts_with("qid:")) {
      if (data.notes.empty()) data.notes.emplace_back("left out qid, the number of the query");
      pair = word(line);
    }
    for (std::optional<std::uint64_t> last; !pair.empty(); pair = word(line))
      append(source, pair, last, data);
    data.label.push_back(label);
    data.row_begin.push_back(data.value.size());
  }
  if (data.label.empty()) source.fail("has no rows");
  if (data.value.empty()) source.fail("has no 'index:value' in any row");
  data.form.from_zero = counts_from_zero(source, data, declared, trained);
  if (data.form.from_zero) count_from_zero(data);
  // A model has a parameter for each column. A wrong index must not cost gigabytes.
  if (data.columns > kManyColumns && data.columns / kManyColumnsPerValue > data.value.size())
    source.fail("index " + std::to_string(data.columns) + " in a file with only " +
                std::to_string(data.value.size()) +
                " values: almost every column would be empty; is the index correct?");
  return data;
}

}  // namespace starling::data
