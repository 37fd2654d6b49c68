#include "node/files/file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <memory>
#include <vector>

#include "node/cli/error.h"

namespace starling::files {

namespace {

constexpr std::size_t kBlock = 1 << 20;
constexpr std::size_t kTextBlock = 4096;  // a node reads many short files of a meeting folder

// A regular file, open for reading.
class InputFile {
 public:
  InputFile(const std::string& path, const std::string& key) : path_(path), key_(key) {
    descriptor_ = open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (descriptor_ < 0) fail(std::strerror(errno));
    struct stat status {};
    if (fstat(descriptor_, &status) != 0 || !S_ISREG(status.st_mode)) {
      close(descriptor_);
      fail(S_ISDIR(status.st_mode) ? "it is a folder" : "it is not a regular file");
    }
  }
  ~InputFile() { close(descriptor_); }
  InputFile(const InputFile&) = delete;
  InputFile& operator=(const InputFile&) = delete;

  // Returns the number of bytes; 0 at the end.
  std::size_t read(char* buffer, std::size_t size) {
    ssize_t count;
    do {
      count = ::read(descriptor_, buffer, size);
    } while (count < 0 && errno == EINTR);
    if (count < 0) fail(std::strerror(errno));
    return static_cast<std::size_t>(count);
  }

  [[noreturn]] void fail(const std::string& reason) const {
    throw ConfigError(key_ + ": cannot read " + printable(path_) + ": " + reason);
  }

 private:
  std::string path_, key_;
  int descriptor_;
};

}  // namespace

std::string read_text_file(const std::string& path, const std::string& key,
                           std::uint64_t max_bytes) {
  InputFile file(path, key);
  std::string text;
  std::vector<char> block(kTextBlock);
  while (const std::size_t count = file.read(block.data(), block.size())) {
    if (text.size() + count > max_bytes)
      file.fail("larger than " + std::to_string(max_bytes) + " bytes");
    text.append(block.data(), count);
  }
  return text;
}

std::string file_digest(const std::string& path, const std::string& key) {
  InputFile file(path, key);
  const std::unique_ptr<XXH3_state_t, XXH_errorcode (*)(XXH3_state_t*)> state(XXH3_createState(),
                                                                              XXH3_freeState);
  if (!state) file.fail("out of memory");
  XXH3_64bits_reset(state.get());
  std::vector<char> block(kBlock);
  unsigned long long bytes = 0;
  while (const std::size_t count = file.read(block.data(), block.size())) {
    XXH3_64bits_update(state.get(), block.data(), count);
    bytes += count;
  }
  char text[64];
  std::snprintf(text, sizeof text, "xxh3:%016llx:%llu",
                static_cast<unsigned long long>(XXH3_64bits_digest(state.get())), bytes);
  return text;
}

namespace {

// Closes the descriptor and removes the temporary file.
struct TemporaryFile {
  std::string name;
  int descriptor = -1;

  ~TemporaryFile() {
    if (descriptor >= 0) close(descriptor);
    if (!name.empty()) unlink(name.c_str());
  }
};

void sync_folder(const std::string& path) {
  const auto folder = std::filesystem::path(path).parent_path();
  const std::string name = folder.empty() ? "." : folder.string();
  const int descriptor = open(name.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (descriptor < 0) throw_write_error(name, errno);
  const int result = fsync(descriptor);
  const int error = errno;
  close(descriptor);
  // Some file systems cannot sync a folder.
  if (result != 0 && error != EINVAL && error != ENOTSUP) throw_write_error(name, error);
}

}  // namespace

void throw_write_error(const std::string& path, int error_number) {
  throw RunError("cannot write " + path + ": " + std::strerror(error_number));
}

void write_all(int descriptor, std::span<const std::byte> bytes, const std::string& path) {
  while (!bytes.empty()) {
    const ssize_t count = write(descriptor, bytes.data(), bytes.size());
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) throw_write_error(path, errno);
    bytes = bytes.subspan(static_cast<std::size_t>(count));
  }
}

void write_file_atomically(const std::string& path,
                           std::span<const std::span<const std::byte>> parts) {
  TemporaryFile file;
  std::string name = path + "." + std::to_string(getpid()) + ".tmp";
  file.descriptor = open(name.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0640);
  if (file.descriptor < 0) throw_write_error(path, errno);
  file.name = name;
  for (const auto& part : parts) write_all(file.descriptor, part, path);
  if (fsync(file.descriptor) != 0) throw_write_error(path, errno);
  const int closed = close(file.descriptor);
  file.descriptor = -1;
  if (closed != 0) throw_write_error(path, errno);
  if (std::rename(name.c_str(), path.c_str()) != 0) throw_write_error(path, errno);
  file.name.clear();
  sync_folder(path);
}

void write_file_atomically(const std::string& path, std::string_view text) {
  const auto bytes = std::as_bytes(std::span(text));
  write_file_atomically(path, std::span(&bytes, 1));
}

}  // namespace starling::files
