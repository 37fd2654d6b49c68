#include "node/data/loaders/loaders.h"

#include <algorithm>
#include <utility>

#include "node/cli/error.h"
#include "node/cli/invariant.h"
#include "node/data/loaders/read_progress.h"

namespace starling::data {
namespace {

constexpr std::size_t kMemoryBufferBytes = 64;  // small, so that lines of a test cross its end
constexpr std::size_t kMaxLineBytes = 64 * 1024 * 1024;
constexpr std::size_t kPageBytes = 4096;  // to copy fewer costs less than a call of the system

class MemorySource final : public Source {
 public:
  MemorySource(std::string name, std::string_view bytes)
      : Source(std::move(name), kMemoryBufferBytes), left_(bytes) {}

 private:
  std::size_t fetch(char* target, std::size_t size) override {
    const std::size_t count = left_.copy(target, size);
    left_.remove_prefix(count);
    return count;
  }
  std::string_view left_;
};

}  // namespace

std::unique_ptr<Source> Source::memory(std::string name, std::string_view bytes) {
  return std::make_unique<MemorySource>(std::move(name), bytes);
}

Source::Source(std::string name, std::size_t buffer_bytes)
    : progress_(ReadProgress::of_this_thread()),
      name_(std::move(name)),
      shown_name_(name_),
      buffer_(buffer_bytes) {}

std::size_t Source::fetch_and_count(char* target, std::size_t size) {
  const std::size_t count = fetch(target, size);
  count_as_read(count);
  return count;
}

void Source::count_as_read(std::size_t bytes) {
  if (!shown_name_.empty()) progress_->add(bytes, shown_name_);
}

std::string_view Source::peek() {
  if (begin_ == end_) {
    begin_ = 0;
    end_ = fetch_and_count(buffer_.data(), buffer_.size());
  }
  return {buffer_.data() + begin_, end_ - begin_};
}

std::size_t Source::read(void* target, std::size_t size) {
  const bool jumped = std::exchange(jumped_, false);
  std::size_t done = 0;
  while (done < size) {
    char* const rest = static_cast<char*>(target) + done;
    std::size_t count = 0;
    if (begin_ == end_ && (size - done >= kPageBytes || jumped)) {
      count = fetch_and_count(rest, size - done);
    } else {
      count = peek().copy(rest, size - done);
      begin_ += count;
    }
    if (count == 0) break;
    done += count;
    offset_ += count;
  }
  return done;
}

void Source::go_to(std::uint64_t offset, std::string_view what) {
  const auto size = seekable_size();
  require(size || offset >= offset_, "only a plain file goes back");
  if (size && (offset < offset_ || offset - offset_ >= end_ - begin_ + kPageBytes)) {
    offset_ = std::min(offset, *size);
    begin_ = end_;
    jumped_ = true;
  }
  while (offset_ < offset) {
    const std::size_t count = std::min<std::uint64_t>(peek().size(), offset - offset_);
    if (count == 0)
      fail("ends at byte " + std::to_string(offset_) + " within " + std::string(what) +
           ": expected at least " + std::to_string(offset) + " bytes");
    begin_ += count;
    offset_ += count;
  }
}

void Source::read_exactly(void* target, std::size_t size, std::string_view what) {
  const std::uint64_t start = offset_;
  if (read(target, size) < size)
    fail("ends at byte " + std::to_string(offset_) + " within " + std::string(what) +
         ", which needs " + std::to_string(size) + " bytes from byte " + std::to_string(start));
}

// Excel's "CSV (Macintosh)" ends lines with a carriage return alone.
void Source::find_line_end(std::string_view start) {
  const bool only_returns =
      start.find('\n') == std::string_view::npos && start.find('\r') < start.size() - 1;
  line_end_ = only_returns ? '\r' : '\n';
}

bool Source::line(std::string_view& line) {
  long_line_.clear();
  for (;;) {
    const auto ready = peek();
    if (ready.empty() && long_line_.empty()) return false;
    if (line_ == 0 && long_line_.empty() && !ready.empty()) find_line_end(ready);
    const auto length = ready.find(line_end_);
    const auto piece = ready.substr(0, length);
    const bool complete = length != std::string_view::npos || ready.empty();
    begin_ += piece.size() + (length != std::string_view::npos);
    offset_ += piece.size() + (length != std::string_view::npos);
    if (long_line_.size() + piece.size() > kMaxLineBytes) {
      ++line_;
      fail_line("is longer than " + std::to_string(kMaxLineBytes) + " bytes");
    }
    if (complete && long_line_.empty()) {
      line = piece;  // valid until the next call
    } else {
      long_line_ += piece;
      line = long_line_;
    }
    if (!complete) continue;
    ++line_;
    if (line.ends_with('\r')) line.remove_suffix(1);
    return true;
  }
}

void Source::append_buffered_lines(std::vector<std::string_view>& lines) const {
  std::string_view rest(buffer_.data() + begin_, end_ - begin_);
  for (auto end = rest.find(line_end_); end != rest.npos; end = rest.find(line_end_)) {
    lines.push_back(rest.substr(0, end - (end > 0 && rest[end - 1] == '\r')));
    rest.remove_prefix(end + 1);
  }
}

// A spreadsheet pads a table to 2^20 lines, and some programs write a blank line after each row.
void Source::skip_line(std::size_t bytes) {
  constexpr std::uint64_t kMostSkipped = 1 << 23, kBytesPerLine = 256;
  skipped_ += 1 + bytes / kBytesPerLine;
  if (skipped_ > kMostSkipped + 3 * (line_ - std::min(line_, skipped_)))
    fail_line("is mostly blank: remove the lines without data; the limit is " +
              std::to_string(kMostSkipped) + " of them, and three for each other line");
}

void Source::expect_end() {
  if (!peek().empty())
    fail("has more bytes than expected: it should end at byte " + std::to_string(offset_));
}

void Source::fail(const std::string& why) const { throw ConfigError(name_ + ": " + why); }

void Source::fail_line(const std::string& why) const {
  throw ConfigError(name_ + ":" + std::to_string(line_) + ": " + why);
}

}  // namespace starling::data
