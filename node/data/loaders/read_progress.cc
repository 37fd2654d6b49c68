#include "node/data/loaders/read_progress.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>

#include "node/cli/cli.h"
#include "node/cli/error.h"

namespace starling::data {
namespace {

constexpr std::uint64_t kMiB = 1 << 20;
constexpr std::uint64_t kTerminalStep = 16 * kMiB, kFirstLine = 256 * kMiB;
constexpr std::chrono::seconds kFirstPause(3), kLongestPause(60);

}  // namespace

std::shared_ptr<ReadProgress> ReadProgress::of_this_thread() {
  thread_local std::weak_ptr<ReadProgress> current;
  auto progress = current.lock();
  if (!progress) current = progress = std::make_shared<ReadProgress>();
  return progress;
}

ReadProgress::ReadProgress()
    : terminal_(isatty(STDERR_FILENO) != 0),
      next_bytes_(terminal_ ? kTerminalStep : kFirstLine),
      pause_(kFirstPause),
      next_time_(Clock::now() + pause_) {}

ReadProgress::~ReadProgress() {
  if (terminal_ && shown_) std::fputs("\r\033[K", stderr);
}

void ReadProgress::add(std::uint64_t bytes, const std::string& file) {
  read_ += bytes;
  if (read_ < kMiB || !runs_as_program()) return;
  const auto now = Clock::now();
  if (read_ < next_bytes_ && now < next_time_) return;
  while (next_bytes_ <= read_) next_bytes_ += terminal_ ? kTerminalStep : next_bytes_;
  if (!terminal_) pause_ = std::min<Clock::duration>(2 * pause_, kLongestPause);
  next_time_ = now + pause_;
  shown_ = true;
  const std::string name = printable(file.substr(file.rfind('/') + 1));
  std::fprintf(stderr, terminal_ ? "\rreading %s: %zu MiB\033[K" : "reading %s: %zu MiB\n",
               name.c_str(), static_cast<std::size_t>(read_ / kMiB));
}

}  // namespace starling::data
