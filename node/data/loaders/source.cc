#include "node/data/loaders/loaders.h"

#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <utility>

#include "node/cli/cli.h"
#include "node/cli/error.h"
#include "node/data/loaders/column_source.h"

namespace starling::data {
namespace {

constexpr std::size_t kBufferBytes = 256 * 1024;
constexpr std::size_t kMemoryBufferBytes = 64;  // small, so that lines of a test cross its end
constexpr std::size_t kMaxLineBytes = 64 * 1024 * 1024;

// Shows how much of a large file has been read: in place on a terminal, else in ever rarer lines.
class ReadProgress {
 public:
  ~ReadProgress() {
    if (terminal_ && shown_) std::fputs("\r\033[K", stderr);
  }
  void add(std::size_t bytes, const std::string& file) {
    if ((read_ += bytes) < next_ || !runs_as_program()) return;
    next_ += terminal_ ? kStep : next_;
    shown_ = true;
    const std::string name = printable(file.substr(file.rfind('/') + 1));
    std::fprintf(stderr, terminal_ ? "\rreading %s: %zu MiB\033[K" : "reading %s: %zu MiB\n",
                 name.c_str(), read_ >> 20);
  }

 private:
  static constexpr std::size_t kStep = 16 << 20;
  const bool terminal_ = isatty(STDERR_FILENO) != 0;
  std::size_t read_ = 0, next_ = terminal_ ? kStep : 16 * kStep;
  bool shown_ = false;
};

// zlib also reads files without compression.
class FileSource final : public Source {
 public:
  explicit FileSource(const std::string& file)
      : Source(file, kBufferBytes), file_(nullptr, gzclose) {
    struct stat status {};
    if (stat(file.c_str(), &status) != 0) fail(std::strerror(errno));
    if (S_ISDIR(status.st_mode)) fail("is a folder");
    errno = 0;
    file_.reset(gzopen(file.c_str(), "rb"));
    if (!file_) fail(errno ? std::strerror(errno) : "cannot be opened");
  }

  std::string plain_file() const override { return gzdirect(file_.get()) ? name() : ""; }

 private:
  std::size_t fetch(char* target, std::size_t size) override {
    const int count = gzread(file_.get(), target, static_cast<unsigned>(size));
    int code = Z_OK;
    const char* text = gzerror(file_.get(), &code);
    if (code == Z_BUF_ERROR) fail(kCutOff);
    if (code == Z_ERRNO) fail(std::strerror(errno));
    if (count < 0 || code != Z_OK) fail(std::string("the gzip stream is damaged (") + text + ")");
    if (std::exchange(at_start_, false))
      refuse_unread_gzip({target, static_cast<std::size_t>(count)});
    progress_.add(static_cast<std::size_t>(count), name());
    return static_cast<std::size_t>(count);
  }
  // Newer versions of zlib take a file for plain text unless four bytes of its header are right.
  void refuse_unread_gzip(std::string_view start) {
    if (!gzdirect(file_.get()) || !start.starts_with("\x1f\x8b")) return;
    fail(start.size() < 4 ? kCutOff : "the gzip stream is damaged (incorrect header)");
  }
  static constexpr const char* kCutOff = "the gzip stream ends early: the file is cut off";
  bool at_start_ = true;
  ReadProgress progress_;
  std::unique_ptr<gzFile_s, int (*)(gzFile)> file_;
};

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

std::unique_ptr<Source> Source::open(const std::string& file) {
  if (auto table = OfferedTable::open(file)) return table;
  return std::make_unique<FileSource>(file);
}

std::unique_ptr<Source> Source::memory(std::string name, std::string_view bytes) {
  return std::make_unique<MemorySource>(std::move(name), bytes);
}

Source::Source(std::string name, std::size_t buffer_bytes)
    : name_(std::move(name)), buffer_(buffer_bytes) {}

std::string_view Source::peek() {
  if (begin_ == end_) {
    begin_ = 0;
    end_ = fetch(buffer_.data(), buffer_.size());
  }
  return {buffer_.data() + begin_, end_ - begin_};
}

std::size_t Source::read(void* target, std::size_t size) {
  std::size_t done = 0;
  while (done < size) {
    const auto ready = peek();
    if (ready.empty()) break;
    const std::size_t count = ready.copy(static_cast<char*>(target) + done, size - done);
    begin_ += count;
    done += count;
  }
  offset_ += done;
  return done;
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
