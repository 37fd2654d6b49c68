#include "node/data/loaders/records.h"

#include <algorithm>
#include <bit>
#include <limits>
#include <map>
#include <tuple>

#include "node/cli/error.h"
#include "node/data/classes.h"
#include "node/data/loaders/numbers.h"
#include "node/data/loaders/titles.h"

namespace starling::data {
namespace {

constexpr std::size_t kSampleBytes = 1 << 20;
constexpr std::size_t kMaxRecordBytes = 64 * 1024 * 1024;
constexpr std::size_t kMaxFields = 1 << 21;
constexpr char kNoSeparator = '\0';

bool is_space(char c) { return c == ' ' || c == '\t'; }

// A word that has 1 in each byte that is `wanted` at this place, and 0 in the others.
std::uint64_t matches_at(const char* place, char wanted) {
  constexpr std::uint64_t kLowBits = 0x7F * kEachByte;
  const std::uint64_t word = word_at(place) ^ static_cast<unsigned char>(wanted) * kEachByte;
  return ~(((word & kLowBits) + kLowBits) | word | kLowBits) >> 7;
}

std::size_t count_separators(std::string_view line, char separator) {
  constexpr std::size_t kPieceBytes = 31 * kWordBytes;  // whose count fits one byte
  std::size_t count = 0, at = 0;
  while (at + kWordBytes <= line.size()) {
    const std::size_t end = std::min(at + kPieceBytes, line.size() - line.size() % kWordBytes);
    std::uint64_t counts = 0;
    for (; at < end; at += kWordBytes) counts += matches_at(&line[at], separator);
    count += counts * kEachByte >> 56;  // the sum of its bytes
  }
  for (; at < line.size(); ++at) count += line[at] == separator;
  return count;
}

// One bit for each of up to 64 bytes. A loop over these bits ends less often than one over words.
std::uint64_t separator_bits(std::string_view piece, char separator) {
  constexpr std::uint64_t kGather = 0x0102040810204080;  // moves bit 8 k to bit 56 + k
  std::uint64_t bits = 0;
  std::size_t at = 0;
  for (; at + kWordBytes <= piece.size(); at += kWordBytes)
    bits |= (matches_at(&piece[at], separator) * kGather >> 56) << at;
  for (; at < piece.size(); ++at) bits |= std::uint64_t{piece[at] == separator} << at;
  return bits;
}

void split_plain(std::string_view line, char separator, Fields& fields) {
  constexpr std::size_t kPieceBytes = 64;
  std::size_t begin = 0;
  for (std::size_t at = 0; at < line.size(); at += kPieceBytes)
    for (auto bits = separator_bits(line.substr(at, kPieceBytes), separator); bits != 0;
         bits &= bits - 1) {
      const std::size_t end = at + static_cast<std::size_t>(std::countr_zero(bits));
      fields.emplace_back(line.data() + begin, end - begin);
      begin = end + 1;
    }
  fields.push_back(line.substr(begin));
  if (line.find(' ') != line.npos || (separator != '\t' && line.find('\t') != line.npos))
    for (std::string_view& field : fields) field = trimmed(field);
}

// The processor itself foresees the rest of a long line.
void prefetch_start(std::span<const std::byte> bytes) {
  constexpr std::size_t kLineBytes = 64, kMostBytes = 512;
  for (std::size_t at = 0; at < std::min(bytes.size(), kMostBytes); at += kLineBytes)
    __builtin_prefetch(&bytes[at]);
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
    if (is_blank(fields)) continue;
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

// Blanks also occur inside of fields. So they separate only if nothing else does, or if the other
// separator was a decimal comma or one of the blanks.
bool blanks_separate(const Trial& blanks, const Trial& other) {
  if (blanks.width < 2 || other.width < 2) return blanks.width >= 2;
  const auto plain = [](const std::string& field) {
    return field.find_first_of(",;|") == field.npos ||
           (is_value(field, true) && !field.ends_with(',') && !field.starts_with(','));
  };
  const Record& last = blanks.records.back();
  const auto value = [](const std::string& field) { return is_value(field, true); };
  return (blanks.values > other.values || other.even < 0.5) && std::ranges::all_of(last, plain) &&
         (blanks.even > other.even ||
          (blanks.even == other.even && std::ranges::all_of(last, value)));
}

}  // namespace

std::string_view trimmed(std::string_view text) {
  while (!text.empty() && is_space(text.front())) text.remove_prefix(1);
  while (!text.empty() && is_space(text.back())) text.remove_suffix(1);
  return text;
}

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

std::string_view Splitter::with_single_blanks(std::string_view line) {
  spaced_.clear();
  bool quoted = open_;
  for (const char c : trimmed(line)) {
    quoted ^= c == '"';
    if (quoted || !is_space(c))
      spaced_ += c;
    else if (!spaced_.ends_with(' '))
      spaced_ += ' ';
  }
  return spaced_;
}

Splitter::State Splitter::take(std::string_view line, Fields& fields) {
  fields.clear();
  if (separator_ == ' ') line = with_single_blanks(line);
  if (!open_ && line.find('"') == std::string_view::npos) {
    split_plain(line, separator_, fields);
    return State::complete;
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

Records::Records(Source& source, const TableForm* single) : source_(&source) {
  read_first_lines();
  choose_separator();
  if (single && (width_ < 2 || is_single_column(*single))) {
    separator_ = kNoSeparator;
    sample_ = split_by(separator_, first_lines_).records;
    width_ = 1;
  }
  splitter_ = std::make_unique<Splitter>(separator_);
  titles_ = count_titles(sample_, width_);
  sample_.erase(sample_.begin(), sample_.begin() + static_cast<std::ptrdiff_t>(titles_));
  Fields title;
  for (std::size_t k = 0; k < titles_; ++k) next(title);
  decimal_comma_ = separator_ != ',';
  for (const Record& record : sample_)
    for (const std::string& field : record)
      decimal_comma_ |= field.find(',') != field.npos && is_value(field, true);
}

void Records::continue_with(Source& source) {
  source_ = &source;
  first_lines_.clear();
  ahead_.forget();
  has_lines_ = true;
  next_ = line_ = reached_ = 0;
  read_first_lines();
  Fields title;
  if (titles_ > 0)
    for (auto k = count_titles(split_by(separator_, first_lines_).records, width_); k > 0; --k)
      next(title);
}

bool Records::is_single_column(const TableForm& form) const {
  const auto whole = split_by(kNoSeparator, first_lines_).records;
  if (whole.empty() || whole.size() < sample_.size()) return false;
  const Variable& variable = form.variables[0];
  const std::string first = to_utf8(whole[0][0]);
  if ((form.named && folded(first) == folded(variable.name)) || find_name(variable.levels, first))
    return true;
  return form.decimal_comma &&
         std::ranges::all_of(whole, [](const Record& record) { return is_value(record[0], true); });
}

bool Records::has_quotes() const {
  return std::ranges::any_of(first_lines_,
                             [](const std::string& line) { return line.find('"') != line.npos; });
}

void Records::read_first_lines() {
  std::size_t bytes = 0;
  std::string_view line;
  while (first_lines_.size() < kSampleLines && bytes < kSampleBytes && source_->line(line)) {
    if (first_lines_.empty() && trimmed(line).empty()) {
      ++reached_;
      source_->skip_line(line.size());
      continue;
    }
    refuse_too_wide(line);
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
  if (Trial blanks = split_by(' ', first_lines_); blanks_separate(blanks, best)) {
    best = std::move(blanks);
    separator_ = ' ';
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
  if (!source_->line(line)) return false;
  refuse_too_wide(line);
  return true;
}

// A field needs far more memory than its two bytes in the file. Any separator may become the one.
void Records::refuse_too_wide(std::string_view line) const {
  if (line.size() < kMaxFields) return;
  for (const char separator : {',', ';', '\t', '|', ' '})
    if ((!splitter_ || separator == separator_) &&
        static_cast<std::size_t>(std::ranges::count(line, separator)) >= kMaxFields)
      source_->fail_line(
          "has more than " + std::to_string(kMaxFields) +
          " fields, the limit of a table: check its line ends, or use NPY or LIBSVM");
}

// False if the line needs the splitter: it may be blank, or it has quotes or another width.
bool Records::take_less(std::string_view line, Fields& fields, Wanted wanted) const {
  if (wanted == Wanted::all || separator_ == ' ' || line.find('"') != line.npos) return false;
  if (wanted == Wanted::ends && count_separators(line, separator_) + 1 != width_) return false;
  fields.resize(width_);
  fields.front() = trimmed(line.substr(0, line.find(separator_)));
  if (wanted == Wanted::ends) fields.back() = trimmed(line.substr(line.rfind(separator_) + 1));
  return !fields.front().empty();
}

// False if the line needs the splitter, or is one of the first lines.
bool Records::take_parsed(std::string_view line, Fields& fields) {
  if (!choice_ || separator_ == ' ' || reached_ != source_->line_number()) return false;
  const auto parse = [this](std::string_view text, Parsed& to) {
    if (text.size() >= kMaxFields || text.find('"') != text.npos) return false;
    to.fields.clear();
    split_plain(text, separator_, to.fields);
    to.numbers.resize(to.fields.size());
    for (double* number = to.numbers.data(); std::string_view field : to.fields) {
      if (field.empty() || field[0] > '9' || !take_number(field, *number) || !field.empty())
        *number = std::numeric_limits<double>::quiet_NaN();
      ++number;
    }
    return !is_blank(to.fields);
  };
  const Parsed* const parsed = ahead_.find(*source_, line, *choice_, parse);
  if (!parsed) return false;
  if (const Parsed* const later = ahead_.upcoming(*source_)) {
    prefetch_start(std::as_bytes(std::span(later->fields)));
    prefetch_start(std::as_bytes(std::span(later->numbers)));
  }
  fields = parsed->fields;
  numbers_ = parsed->numbers;
  return true;
}

bool Records::take_binary(Fields& fields) {
  has_taken_less_ = false;
  fields.resize(width_);
  binary_numbers_.resize(width_);
  needs_text_.resize(width_, 1);
  if (!source_->next_row({fields, binary_numbers_, needs_text_})) return false;
  line_ = reached_++;
  numbers_ = binary_numbers_;
  return true;
}

bool Records::next(Fields& fields, bool also_blank, Wanted wanted) {
  numbers_ = {};
  if (!has_lines_) return take_binary(fields);
  std::string_view line;
  std::size_t bytes = 0;
  bool open = false;
  while (next_line(line)) {
    if (!open) line_ = reached_;
    has_taken_less_ = !open && take_less(line, fields, wanted);
    if (has_taken_less_ && wanted == Wanted::ends) last_line_ = line;
    if (has_taken_less_ || (!open && take_parsed(line, fields))) return true;
    const auto state = splitter_->take(line, fields);
    if (state == Splitter::State::wrong)
      fail("a quote (\") inside a field: write \"\" for it, and put quotes around the field");
    open = state == Splitter::State::open;
    if (open && (bytes += line.size() + 1) > kMaxRecordBytes) break;
    if (open) continue;
    if (!is_blank(fields)) return true;
    source_->skip_line(line.size());
    if (also_blank) return true;
  }
  if (open) fail("a field begins with a quote (\") that is never closed");
  has_lines_ = !source_->has_binary_rows();
  return !has_lines_ && take_binary(fields);
}

Fields Records::last_in_full() const {
  Fields fields;
  split_plain(last_line_, separator_, fields);
  return fields;
}

void Records::require_width(const Fields& fields) const {
  if (fields.size() == width_) return;
  fail(counted(fields.size(), "field") + ", but most lines have " + std::to_string(width_) +
       ": remove the line if it is not part of the table, and put quotes around a field that "
       "contains " +
       (separator_ == '\t' ? "a tab" : in_quotes({&separator_, 1})));
}

void Records::fail(const std::string& why) const {
  throw ConfigError(source_->name() + ":" + std::to_string(line_) + ": " + why);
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

std::pair<std::string, std::string> split_assignment(std::string_view text) {
  const auto equals = text.find('=');
  if (equals == text.npos) return {"", std::string(text)};
  return {std::string(trimmed(text.substr(0, equals))),
          std::string(trimmed(text.substr(equals + 1)))};
}

bool is_blank(const Fields& fields) {
  return std::ranges::all_of(fields, [](auto field) { return field.empty(); });
}

}  // namespace starling::data
