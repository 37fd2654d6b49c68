#include "node/data/loaders/column_source.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <utility>

#include "node/data/classes.h"
#include "node/data/loaders/records.h"
#include "topology/text.h"

namespace starling::data {
namespace {

constexpr std::size_t kNumberBytes = 24;  // the longest text of a double

thread_local const ColumnTable* offered_table = nullptr;

std::string as_csv_field(std::string_view text, bool needs_quotes = false) {
  if (!needs_quotes && !text.empty() && text.find_first_of("\",;| \t\r\n") == text.npos)
    return std::string(text);
  std::string field = "\"";
  for (const char c : text) field.append(c == '"' ? 2 : 1, c);
  return field + "\"";
}

// Measurements have few decimals, and whole numbers are much faster to write than the shortest text
// of a double. The division below rounds as the reader does, so the test proves equal bits.
char* write_number(char* at, double value) {
  constexpr std::uint32_t kScale = 1'000'000;
  constexpr double kLargest = 1e9;
  constexpr double kExact = 0x1p53;
  const double size = std::abs(value);
  if (size <= kExact && static_cast<double>(static_cast<std::int64_t>(value)) == value)
    return std::to_chars(at, at + kNumberBytes, static_cast<std::int64_t>(value)).ptr;
  const auto scaled = static_cast<std::int64_t>(size < kLargest ? std::rint(size * kScale) : 0);
  if (static_cast<double>(scaled) / kScale != size)
    return std::to_chars(at, at + kNumberBytes, value).ptr;
  if (value < 0) *at++ = '-';
  at = std::to_chars(at, at + kNumberBytes / 2, scaled / kScale).ptr;
  char* const point = at;
  at = std::to_chars(at, at + kNumberBytes / 2, kScale + scaled % kScale).ptr;
  *point = '.';  // in the place of the leading 1
  while (at[-1] == '0') --at;
  return at;
}

class OfferedSource final : public ColumnSource {
 public:
  explicit OfferedSource(const ColumnTable& table) : ColumnSource(table.name), table_(table) {
    show_progress_as("");
  }

 private:
  std::vector<std::string> names() const override {
    std::vector<std::string> all;
    for (const ColumnTable::Column& column : table_.columns) all.push_back(column.name);
    return all;
  }

  bool next_block(Block& block) override {
    if (!block.columns.empty()) return false;
    block.rows = table_.rows;
    for (const auto& [name, values, levels] : table_.columns) {
      block.columns.push_back({.values = values, .has_levels = !levels.empty()});
      for (const std::string& level : levels) block.columns.back().levels.push_back(trimmed(level));
    }
    return block.rows > 0;
  }

  const ColumnTable& table_;
};

}  // namespace

ColumnSource::ColumnSource(std::string name) : Source(std::move(name), kSourceBufferBytes) {}

bool ColumnSource::next_row(const BinaryRow& row) {
  if (row_ == block_.rows) {
    has_ended_ = has_ended_ || !next_block(block_);
    if (has_ended_) return false;
    row_ = 0;
  }
  const std::size_t width = block_.columns.size();
  if (row.fields.size() != width) fail("has " + counted(width, "column") + ", unlike its names");
  digits_.resize(width * kNumberBytes);
  for (std::size_t j = 0; j < width; ++j) {
    const Column& column = block_.columns[j];
    const double value = column.values[row_ * column.stride];
    const bool is_number = !column.has_levels && std::isfinite(value);
    row.numbers[j] = is_number ? value : NAN;
    char* const text = &digits_[j * kNumberBytes];
    if (is_number && !row.needs_text[j])
      row.fields[j] = "0";
    else if (std::isnan(value))
      row.fields[j] = "NA";
    else if (column.has_levels)
      row.fields[j] = column.levels.at(static_cast<std::size_t>(value));
    else
      row.fields[j] = {text, write_number(text, value)};
  }
  ++row_;
  return true;
}

std::string ColumnSource::first_lines() {
  const std::vector<std::string> all = names();
  if (all.empty()) return {};
  std::string text;
  for (const std::string& name : all) text += as_csv_field(name, has_names()) + ",";
  text.back() = '\n';
  Fields fields(all.size());
  std::vector<double> numbers(all.size());
  const std::vector<std::uint8_t> needs_text(all.size(), 1);
  for (std::size_t row = 0; row < kSampleLines && next_row({fields, numbers, needs_text}); ++row) {
    for (const std::string_view field : fields) text += as_csv_field(field) + ",";
    text.back() = '\n';
  }
  return text;
}

std::size_t ColumnSource::fetch(char* target, std::size_t size) {
  if (!std::exchange(has_begun_, true)) head_ = first_lines();
  const std::size_t count = head_.copy(target, size);
  head_.erase(0, count);
  return count;
}

std::vector<std::string> names_of_fields(const std::vector<StoredColumn>& columns) {
  std::vector<std::string> names;
  for (const auto& [name, length] : columns) {
    if (length == 0) names.push_back(name);
    for (std::size_t k = 0; k < length; ++k) names.push_back(name + "[" + std::to_string(k) + "]");
  }
  return names;
}

void name_stored_columns(const Source& source, TableOptions& options, bool has_model) {
  const std::vector<StoredColumn> stored = source.stored_columns();
  if (std::ranges::count(stored, 0UZ, &StoredColumn::list_length) == std::ssize(stored)) return;
  const auto find = [&](const std::string& key) -> StoredColumn {
    for (const StoredColumn& column : stored)
      if (folded(column.name) == folded(key))
        return column.list_length > 0 ? column : StoredColumn{key};
    const std::size_t number = number_in<std::size_t>(key).value_or(0);
    return number >= 1 && number <= stored.size() ? stored[number - 1] : StoredColumn{key};
  };
  if (!has_model && options.needs_label && options.label.empty() && stored.back().list_length > 0)
    source.fail("its last column, " + double_quoted(stored.back().name) +
                ", has lists, and cannot be the label: set the key `label`");
  for (std::string* key : {&options.label, &options.offset, &options.exposure, &options.weights,
                           &options.time, &options.entry, &options.cluster, &options.trials})
    if (!key->empty() && !has_model) *key = find(*key).name;
  for (auto* keys : {&options.columns, &options.ignore, &options.categorical, &options.strata}) {
    std::vector<StoredColumn> named;
    for (const std::string& key : *keys) named.push_back(find(key));
    *keys = names_of_fields(named);
  }
}

OfferedTable::OfferedTable(const ColumnTable& table) { offered_table = &table; }
OfferedTable::~OfferedTable() { offered_table = nullptr; }

bool OfferedTable::has(const std::string& name) {
  return offered_table && offered_table->name == name;
}

const Dataset* OfferedTable::rows(const std::string& name) {
  return has(name) && offered_table->matrix ? &*offered_table->matrix : nullptr;
}

std::unique_ptr<Source> OfferedTable::open(const std::string& name) {
  if (!has(name)) return nullptr;
  return std::make_unique<OfferedSource>(*offered_table);
}

}  // namespace starling::data
