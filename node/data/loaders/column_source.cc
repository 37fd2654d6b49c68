#include "node/data/loaders/column_source.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <future>

namespace starling::data {
namespace {

constexpr std::size_t kNumberBytes = 24;  // the longest text of a double

thread_local const ColumnTable* offered_table = nullptr;

// Lines without quotes are faster to read. The other characters could pass for a separator.
std::string as_csv_field(const std::string& text) {
  if (text.find_first_of("\",;| \t\r\n") == std::string::npos) return text;
  std::string field = "\"";
  for (const char c : text) field.append(c == '"' ? 2 : 1, c);
  return field + "\"";
}

// Measurements have few decimals, and whole numbers are much faster to write than the shortest text
// of a double. The division below rounds as the reader does, so the test proves equal bits.
char* write_number(char* at, double value) {
  constexpr std::uint32_t kScale = 1'000'000;
  constexpr double kLargest = 1e9;
  const double size = std::abs(value);
  const auto scaled = static_cast<std::int64_t>(size < kLargest ? std::rint(size * kScale) : 0);
  if (static_cast<double>(scaled) / kScale != size)
    return std::to_chars(at, at + kNumberBytes, value).ptr;
  if (value < 0) *at++ = '-';
  at = std::to_chars(at, at + kNumberBytes / 2, scaled / kScale).ptr;
  if (scaled % kScale == 0) return at;
  char* const point = at;
  at = std::to_chars(at, at + kNumberBytes / 2, kScale + scaled % kScale).ptr;
  *point = '.';  // in the place of the leading 1
  while (at[-1] == '0') --at;
  return at;
}

// Another thread writes the next block while the reader parses this one.
class ColumnSource final : public Source {
 public:
  explicit ColumnSource(const ColumnTable& table)
      : Source(table.name, kBlockBytes), rows_(table.rows), columns_(table.columns) {
    show_progress_as("");
    for (ColumnTable::Column& column : columns_) {
      block_ += as_csv_field(column.name) + ",";
      std::size_t widest = kNumberBytes;
      for (std::string& level : column.levels)
        widest = std::max(widest, (level = as_csv_field(level)).size());
      line_bytes_ += widest + 1;
    }
    block_.back() = '\n';
    block_ += next_block();  // the reader looks at the first lines in one piece
    prepare();
  }

 private:
  static constexpr std::size_t kBlockBytes = 1 << 20;

  void prepare() {
    if (row_ < rows_) next_ = std::async(std::launch::async, [this] { return next_block(); });
  }

  static char* write(char* at, const ColumnTable::Column& column, double value) {
    if (std::isnan(value)) return std::copy_n("NA", 2, at);
    if (column.levels.empty()) return write_number(at, value);
    return std::ranges::copy(column.levels.at(static_cast<std::size_t>(value)), at).out;
  }

  std::string next_block() {
    std::string text(kBlockBytes + line_bytes_, '\0');
    char* at = text.data();
    for (; row_ < rows_ && at < text.data() + kBlockBytes; ++row_) {
      for (const ColumnTable::Column& column : columns_) {
        at = write(at, column, column.values[row_]);
        *at++ = ',';
      }
      at[-1] = '\n';
    }
    text.resize(static_cast<std::size_t>(at - text.data()));
    return text;
  }

  std::size_t fetch(char* target, std::size_t size) override {
    if (used_ == block_.size() && next_.valid()) {
      block_ = next_.get();
      used_ = 0;
      prepare();
    }
    const std::size_t count = block_.copy(target, size, used_);
    used_ += count;
    return count;
  }

  const std::uint64_t rows_;
  std::vector<ColumnTable::Column> columns_;
  std::size_t line_bytes_ = 0, used_ = 0;
  std::uint64_t row_ = 0;
  std::string block_;
  std::future<std::string> next_;  // last, so that its thread ends first
};

}  // namespace

OfferedTable::OfferedTable(const ColumnTable& table) { offered_table = &table; }
OfferedTable::~OfferedTable() { offered_table = nullptr; }

bool OfferedTable::has(const std::string& name) {
  return offered_table && offered_table->name == name;
}

std::unique_ptr<Source> OfferedTable::open(const std::string& name) {
  if (!has(name)) return nullptr;
  return std::make_unique<ColumnSource>(*offered_table);
}

}  // namespace starling::data
