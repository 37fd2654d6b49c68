#include "node/data/loaders/records.h"

#include <algorithm>
#include <map>
#include <tuple>

#include <array>
#include <cstdint>
#include "node/cli/error.h"

namespace starling::data {

// What the fields of a table mean.
namespace {

bool equal_ignoring_case(std::string_view a, std::string_view small) {
  const auto lower = [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c + 32) : c; };
  return a.size() == small.size() && std::equal(a.begin(), a.end(), small.begin(),
                                                [&](char x, char y) { return lower(x) == y; });
}

// The characters 0x80 to 0x9F of Windows-1252. The other ones have the same number in Unicode.
constexpr std::array<std::uint16_t, 32> kWindows1252 = {
    0x20AC, 0x0081, 0x201A, 0x0192, 0x201E, 0x2026, 0x2020, 0x2021, 0x02C6, 0x2030, 0x0160,
    0x2039, 0x0152, 0x008D, 0x017D, 0x008F, 0x0090, 0x2018, 0x2019, 0x201C, 0x201D, 0x2022,
    0x2013, 0x2014, 0x02DC, 0x2122, 0x0161, 0x203A, 0x0153, 0x009D, 0x017E, 0x0178};

// "1,234" or "-12.345", but not "0.123".
bool may_have_groups(std::string_view field, std::size_t mark) {
  const auto digits = field.find_first_of("0123456789");
  return digits < mark && field[digits] != '0' && mark - digits <= 3 && field.size() - mark == 4 &&
         field.find_first_not_of("0123456789", mark + 1) == std::string_view::npos;
}

}  // namespace

bool parse_decimal(std::string_view field, bool decimal_comma, double& number) {
  if (parse_number(field, number)) return true;
  const auto comma = field.find(',');
  if (!decimal_comma || comma == std::string_view::npos ||
      field.find('.') != std::string_view::npos)
    return false;
  std::array<char, 40> with_point;
  if (field.size() > with_point.size()) return false;
  field.copy(with_point.data(), field.size());
  with_point[comma] = '.';
  return parse_number({with_point.data(), field.size()}, number);
}

bool parse_truth(std::string_view field, double& number) {
  number = equal_ignoring_case(field, "true") ? 1 : 0;
  return number == 1 || equal_ignoring_case(field, "false");
}

bool is_missing(std::string_view field) {
  constexpr std::string_view kWords[] = {"", "na", "n/a", "#n/a", "nan", "null", "none", "?", "."};
  return std::any_of(std::begin(kWords), std::end(kWords),
                     [&](std::string_view word) { return equal_ignoring_case(field, word); });
}

bool is_value(std::string_view field, bool decimal_comma) {
  double number = 0;
  return is_missing(field) || parse_decimal(field, decimal_comma, number) ||
         parse_truth(field, number);
}

// Checks the number of continuation bytes, which Windows-1252 text almost never has.
bool is_utf8(std::string_view text) {
  std::size_t following = 0;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    const bool continues = (byte & 0xC0) == 0x80;
    if (continues != (following > 0)) return false;
    if (continues)
      --following;
    else if (byte >= 0xC2 && byte < 0xF5)
      following = byte < 0xE0 ? 1 : byte < 0xF0 ? 2 : 3;
    else if (byte >= 0x80)
      return false;
  }
  return following == 0;
}

std::string to_utf8(std::string_view field) {
  if (is_utf8(field)) return std::string(field);
  std::string text;
  for (const char c : field) {
    const auto byte = static_cast<unsigned char>(c);
    const std::uint32_t code = byte >= 0x80 && byte < 0xA0 ? kWindows1252[byte - 0x80u] : byte;
    if (code < 0x80) {
      text += c;
    } else if (code < 0x800) {
      text += static_cast<char>(0xC0 | code >> 6);
      text += static_cast<char>(0x80 | (code & 0x3F));
    } else {
      text += static_cast<char>(0xE0 | code >> 12);
      text += static_cast<char>(0x80 | (code >> 6 & 0x3F));
      text += static_cast<char>(0x80 | (code & 0x3F));
    }
  }
  return text;
}

std::string DecimalMarks::take(std::string_view field, std::uint64_t line) {
  const auto mark = field.find_first_of(",.");
  if (mark == std::string_view::npos) return {};
  const bool comma = field[mark] == ',';
  std::uint64_t& first = comma ? comma_line_ : point_line_;
  if (first == 0) first = line;
  if (only_groups_) only_groups_ = may_have_groups(field, mark);
  if (example_.empty()) example_ = field;
  if (comma_line_ == 0 || point_line_ == 0) return {};
  return in_quotes(to_utf8(field)) + " has a decimal " + (comma ? "comma" : "point") +
         ", but line " + std::to_string(comma ? point_line_ : comma_line_) +
         " has a number with a " + (comma ? "point" : "comma") +
         ": use the same mark in the whole file";
}

namespace {

constexpr std::size_t kSampleLines = 40, kSampleBytes = 1 << 20;
constexpr std::size_t kMaxRecordBytes = 64 * 1024 * 1024;
constexpr std::string_view kBlanks = " \t";

std::string_view trimmed(std::string_view text) {
  const auto begin = text.find_first_not_of(kBlanks);
  if (begin == std::string_view::npos) return {};
  return text.substr(begin, text.find_last_not_of(kBlanks) - begin + 1);
}

// How a separator splits the first lines.
struct Trial {
  std::vector<Record> records;
  std::size_t width = 0;  // the most common number of fields
  double even = 0;        // the share of records with this number; a wrong quote ends them
  double values = 0;      // the share of their fields that are numbers or missing
};

Trial split_by(char separator, const std::vector<std::string>& lines) {
  Trial trial;
  Splitter splitter(separator);
  Fields fields;
  std::map<std::size_t, std::size_t> widths;
  std::size_t read = 0;
  for (const std::string& line : lines) {
    const auto state = splitter.take(line, fields);
    if (state == Splitter::State::wrong) break;
    ++read;
    if (state == Splitter::State::open) continue;
    if (std::all_of(fields.begin(), fields.end(), [](auto field) { return field.empty(); }))
      continue;
    trial.records.emplace_back(fields.begin(), fields.end());
    ++widths[fields.size()];
  }
  for (const auto& [width, count] : widths)
    if (trial.width == 0 || count >= widths[trial.width]) trial.width = width;
  if (trial.width < 2) return trial;
  const auto even = static_cast<double>(widths[trial.width]);
  trial.even = even / static_cast<double>(trial.records.size() + lines.size() - read);
  for (const Record& record : trial.records)
    if (record.size() == trial.width)
      for (const std::string& field : record) trial.values += is_value(field, separator != ',');
  trial.values /= even * static_cast<double>(trial.width);
  return trial;
}

}  // namespace

Splitter::Splitter(char separator) : separator_(separator) {
  csv_init(&parser_, CSV_STRICT);
  csv_set_delim(&parser_, static_cast<unsigned char>(separator));
  csv_set_term_func(&parser_, [](unsigned char byte) { return static_cast<int>(byte == '\n'); });
}

Splitter::~Splitter() { csv_free(&parser_); }

void Splitter::end_field(void* text, std::size_t size, void* self) {
  auto& splitter = *static_cast<Splitter*>(self);
  splitter.text_.append(static_cast<const char*>(text), size);
  splitter.ends_.push_back(splitter.text_.size());
}

void Splitter::end_record(int, void* self) { static_cast<Splitter*>(self)->ended_ = true; }

Splitter::State Splitter::take(std::string_view line, Fields& fields) {
  fields.clear();
  if (!open_ && line.find('"') == std::string_view::npos) {
    for (;;) {
      const auto end = line.find(separator_);
      fields.push_back(trimmed(line.substr(0, end)));
      if (end == std::string_view::npos) return State::complete;
      line.remove_prefix(end + 1);
    }
  }
  if (!open_) {
    text_.clear();
    ends_.clear();
  }
  ended_ = false;
  const auto parse = [&](std::string_view part) {
    return csv_parse(&parser_, part.data(), part.size(), end_field, end_record, this) ==
           part.size();
  };
  if (!parse(line) || !parse("\n")) return State::wrong;
  open_ = !ended_;
  if (open_) return State::open;
  std::size_t begin = 0;
  for (const std::size_t end : ends_) {
    fields.push_back(trimmed(std::string_view(text_).substr(begin, end - begin)));
    begin = end;
  }
  return State::complete;
}

Records::Records(Source& source) : source_(source) {
  read_first_lines();
  choose_separator();
  splitter_ = std::make_unique<Splitter>(separator_);
}

void Records::read_first_lines() {
  std::size_t bytes = 0;
  std::string_view line;
  while (first_lines_.size() < kSampleLines && bytes < kSampleBytes && source_.line(line)) {
    first_lines_.emplace_back(line);
    bytes += line.size();
  }
  if (first_lines_.empty()) return;
  std::string& first = first_lines_.front();
  if (first.size() == 5 && first.starts_with("sep=")) first.clear();  // Excel: "sep=;"
}

void Records::choose_separator() {
  Trial best;
  separator_ = ',';
  for (const char candidate : {',', ';', '\t', '|'}) {
    Trial trial = split_by(candidate, first_lines_);
    if (std::tie(trial.even, trial.values, trial.width) <=
        std::tie(best.even, best.values, best.width))
      continue;
    best = std::move(trial);
    separator_ = candidate;
  }
  sample_ = std::move(best.records);
  width_ = best.width;
}

bool Records::next_line(std::string_view& line) {
  ++reached_;
  if (next_ < first_lines_.size()) {
    line = first_lines_[next_++];
    return true;
  }
  return source_.line(line);
}

bool Records::next(Fields& fields) {
  std::string_view line;
  std::size_t bytes = 0;
  bool open = false;
  while (next_line(line)) {
    if (!open) line_ = reached_;
    const auto state = splitter_->take(line, fields);
    if (state == Splitter::State::wrong)
      fail("a quote (\") inside a field: write \"\" for it, and put quotes around the field");
    open = state == Splitter::State::open;
    if (open && (bytes += line.size()) > kMaxRecordBytes) break;
    if (open) continue;
    if (std::any_of(fields.begin(), fields.end(), [](auto field) { return !field.empty(); }))
      return true;
  }
  if (open) fail("a field begins with a quote (\") that is never closed");
  return false;
}

void Records::require_width(const Fields& fields) const {
  if (fields.size() == width_) return;
  fail(counted(fields.size(), "field") + ", but most lines have " + std::to_string(width_) +
       ": remove the line if it is not part of the table, and put quotes around a field that "
       "contains " +
       (separator_ == '\t' ? "a tab" : in_quotes({&separator_, 1})));
}

void Records::fail(const std::string& why) const {
  throw ConfigError(source_.name() + ":" + std::to_string(line_) + ": " + why);
}

std::vector<std::string> split_names(std::string_view key, const std::string& names) {
  if (trimmed(names).empty()) return {};
  Splitter splitter(',');
  Fields fields;
  if (splitter.take(names, fields) != Splitter::State::complete ||
      std::any_of(fields.begin(), fields.end(), [](auto field) { return field.empty(); }))
    throw ConfigError(std::string(key) + " = \"" + printable(names) +
                      "\": expected names separated by commas");
  return {fields.begin(), fields.end()};
}

}  // namespace starling::data
