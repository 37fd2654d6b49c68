#include "node/data/loaders/partitioned.h"

#include <algorithm>
#include <cmath>
#include <ranges>
#include <set>

#include "node/data/loaders/records.h"

namespace starling::data {
namespace {

std::string as_field(const std::string& text) {
  std::string field = "\"";
  for (const char letter : text) field.append(letter == '"' ? 2 : 1, letter);
  return field + '"';
}

std::uint64_t lines_above_names(Source& part) {
  if (part.has_names()) return 0;
  std::string_view start = part.peek();
  if (start.starts_with(kByteOrderMark)) start.remove_prefix(kByteOrderMark.size());
  const auto copy = Source::memory(part.name(), start.substr(0, start.rfind('\n') + 1));
  Records records(*copy);
  Fields names;
  return records.next(names) ? records.line() - 1 : 0;
}

class PartitionedSource final : public Source {
 public:
  PartitionedSource(std::unique_ptr<Source> part, const Partition& partition)
      : Source(part->name(), kSourceBufferBytes), part_(std::move(part)) {
    part_->show_progress_as("");
    std::string_view line;
    for (std::uint64_t k = lines_above_names(*part_); k > 0 && part_->line(line); --k)
      text_ += '\n';
    part_->line(line);
    if (line.starts_with(kByteOrderMark)) line.remove_prefix(kByteOrderMark.size());
    const char separator = separator_of(line);
    Splitter splitter(separator);
    Fields names;
    splitter.take(line, names);
    const auto is_number = [](std::string_view name) {
      double number = 0;
      return parse_number(name, number);
    };
    if (!part_->has_names() && (names.empty() || std::ranges::any_of(names, is_number)))
      fail(
          "lies in the folder of a partition, but its first line has no names: write it with a "
          "header");
    for (const auto& [key, value] : partition) {
      if (std::ranges::contains(names, key)) continue;
      text_ += as_field(key) + separator;
      front_ += as_field(value) + separator;
      added_.emplace_back(key, trimmed(value));
    }
    text_.append(line) += '\n';
  }

  bool has_names() const override { return true; }
  bool has_added_columns() const override { return !front_.empty(); }
  std::vector<std::string> categories() const override { return part_->categories(); }
  bool has_binary_rows() const override { return part_->has_binary_rows(); }
  bool next_row(const BinaryRow& row) override {
    const std::size_t added = added_.size();
    if (row.fields.size() < added) fail("has fewer columns than its folders name");
    std::ranges::copy(added_ | std::views::values, row.fields.begin());
    std::ranges::fill(row.numbers.first(added), NAN);
    return part_->next_row(
        {row.fields.subspan(added), row.numbers.subspan(added), row.needs_text.subspan(added)});
  }
  std::vector<StoredColumn> stored_columns() const override {
    std::vector<StoredColumn> columns;
    for (const auto& [key, value] : added_) columns.push_back({key});
    columns.append_range(part_->stored_columns());
    return columns;
  }

 private:
  static char separator_of(std::string_view names) {
    const std::string_view all = ",;\t|";
    return *std::ranges::max_element(all, {}, [&](char c) { return std::ranges::count(names, c); });
  }

  std::size_t fetch(char* target, std::size_t size) override {
    for (std::string_view line; text_.size() < size && part_->line(line);) {
      const bool is_blank = line.find_first_not_of(" \r") == line.npos;  // "," is a row of nulls
      if (!is_quoted_ && !is_blank) text_ += front_;
      is_quoted_ ^= std::ranges::count(line, '"') % 2 != 0;
      text_.append(line) += '\n';
    }
    const std::size_t count = text_.copy(target, size);
    text_.erase(0, count);
    return count;
  }

  std::unique_ptr<Source> part_;
  Partition added_;
  std::string front_, text_;  // of each record; not fetched yet
  bool is_quoted_ = false;    // the next line continues a field
};

}  // namespace

std::unique_ptr<Source> with_partition(std::unique_ptr<Source> part, const Partition& partition) {
  const std::string_view start = part->peek();
  const bool is_table = part->has_names() || !(is_npy(start) || is_idx(start) || is_libsvm(start) ||
                                               !foreign_format(start).empty());
  if (partition.empty() || !is_table) return part;
  return std::make_unique<PartitionedSource>(std::move(part), partition);
}

std::vector<std::string> keys_with_words(const std::string& path) {
  std::set<std::string> keys;
  for (const std::string& part : parts_of(path))
    for (const auto& [key, value] : partition_of(path, part))
      if (!is_value(value, false) && !resembles_number(value)) keys.insert(key);
  return {keys.begin(), keys.end()};
}

}  // namespace starling::data
