#include "node/data/loaders/python_child.h"

#include <spawn.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>

namespace starling::data {

PythonChild::Descriptor::~Descriptor() {
  if (number >= 0) close(number);
}

PythonChild::PythonChild(const char* script) {
  const char* const chosen = std::getenv("STARLING_PYTHON");
  std::vector<std::string> words{chosen && *chosen ? chosen : "python3", "-c", script};
  const auto refuse = [&](int error) {
    throw NoStart(words[0] + " does not start (" + std::strerror(error) + ")");
  };
  std::array<int, 2> ends{};
  messages_.number = memfd_create("python", MFD_CLOEXEC);
  if (messages_.number < 0 || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) != 0)
    refuse(errno);
  Descriptor other;
  socket_.number = ends[0];
  other.number = ends[1];
  std::vector<char*> arguments(words.size() + 1);
  std::ranges::transform(words, arguments.begin(), [](std::string& word) { return word.data(); });
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, other.number, STDIN_FILENO);
  for (const int output : {STDOUT_FILENO, STDERR_FILENO})
    posix_spawn_file_actions_adddup2(&actions, messages_.number, output);
  const int error = posix_spawnp(&id_, arguments[0], &actions, nullptr, arguments.data(), environ);
  posix_spawn_file_actions_destroy(&actions);
  if (error != 0) refuse(error);
}

PythonChild::~PythonChild() {
  if (id_ == 0) return;
  kill(id_, SIGKILL);
  reap();
}

// A child that has ended may still have left an answer, so only receive() reports that.
void PythonChild::send(std::string_view request) {
  while (!request.empty()) {
    const ssize_t count = ::send(socket_.number, request.data(), request.size(), MSG_NOSIGNAL);
    if (count < 0 && errno != EINTR) return;
    request.remove_prefix(static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
  }
}

void PythonChild::receive(std::span<std::byte> bytes) {
  while (!bytes.empty()) {
    const ssize_t count = recv(socket_.number, bytes.data(), bytes.size(), MSG_WAITALL);
    if (count == 0 || (count < 0 && errno != EINTR)) report_end();
    bytes = bytes.subspan(static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
  }
}

int PythonChild::reap() {
  int status = 0;
  while (waitpid(id_, &status, 0) < 0 && errno == EINTR) continue;
  id_ = 0;
  return status;
}

void PythonChild::report_end() {
  const int status = id_ != 0 ? reap() : 0;
  const std::string last = last_message();
  throw Ended((WIFSIGNALED(status) ? "by signal " + std::to_string(WTERMSIG(status))
                                   : "with exit code " + std::to_string(WEXITSTATUS(status))) +
              (last.empty() ? "" : ": " + last));
}

std::string PythonChild::last_message() const {
  constexpr off_t kTailBytes = 2048;
  std::string tail(kTailBytes, '\0');
  const off_t from = std::max<off_t>(lseek(messages_.number, 0, SEEK_END) - kTailBytes, 0);
  const ssize_t count = pread(messages_.number, tail.data(), tail.size(), from);
  tail.resize(static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
  if (tail.ends_with('\n')) tail.pop_back();
  tail.erase(0, tail.rfind('\n') + 1);
  std::erase_if(tail, [](unsigned char byte) { return byte < ' '; });
  return tail;
}

std::shared_ptr<IdleChildren> IdleChildren::of_this_thread() {
  thread_local std::weak_ptr<IdleChildren> known;
  auto idle = known.lock();
  if (!idle) known = idle = std::make_shared<IdleChildren>();
  return idle;
}

}  // namespace starling::data
