#include "node/data/data_store.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <new>
#include <utility>

#include "node/cli/error.h"

namespace starling::data {
namespace {

constexpr std::size_t kLeastFileBytes = 64 * 1024;
constexpr std::size_t kHugePageBytes = 2 << 20, kLeastMappedBytes = 4 * kHugePageBytes;

// A large block is a mapping of its own. It grows by its page table, and never needs twice the
// memory. Huge pages save most of the page faults, which can cost more than reading the file.
class MemoryBlock final : public Block {
 public:
  ~MemoryBlock() override {
    if (size_ < kLeastMappedBytes)
      std::free(bytes_);
    else
      munmap(bytes_, size_);
  }
  void* resize(std::size_t bytes) override {
    if (bytes <= size_) return bytes_;
    if (bytes >= kLeastMappedBytes) return map((bytes / kHugePageBytes + 1) * kHugePageBytes);
    void* const grown = std::realloc(bytes_, bytes);
    if (!grown) throw std::bad_alloc();
    size_ = bytes;
    return bytes_ = grown;
  }
  void seal(std::size_t) override {}
  bool grows() const override { return true; }
  bool writable() const override { return true; }

 private:
  void* map(std::size_t bytes) {
    const bool was_mapped = size_ >= kLeastMappedBytes;
    void* const mapped = was_mapped ? mremap(bytes_, size_, bytes, MREMAP_MAYMOVE)
                                    : mmap(nullptr, bytes, PROT_READ | PROT_WRITE,
                                           MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (mapped == MAP_FAILED) throw std::bad_alloc();
    madvise(mapped, bytes, MADV_HUGEPAGE);  // only a wish
    if (!was_mapped && bytes_) {
      std::memcpy(mapped, bytes_, size_);
      std::free(bytes_);
    }
    size_ = bytes;
    return bytes_ = mapped;
  }

  void* bytes_ = nullptr;
  std::size_t size_ = 0;
};

[[noreturn]] void refuse(const std::string& folder, const std::string& why) {
  throw ConfigError("local.data_store = \"" + printable(folder) + "\": " + why);
}

// Opens a file without a name in the folder.
int unnamed_file(const std::string& folder) {
  int file = open(folder.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
  if (file >= 0) return file;
  std::string name = folder + "/starling-XXXXXX";  // this file system has no O_TMPFILE
  file = mkostemp(name.data(), O_CLOEXEC);
  if (file < 0) refuse(folder, std::string("cannot create a file: ") + std::strerror(errno));
  unlink(name.c_str());
  return file;
}

class FileBlock final : public Block {
 public:
  explicit FileBlock(std::string folder) : folder_(std::move(folder)) {}
  ~FileBlock() override {
    if (bytes_) munmap(bytes_, size_);
    if (file_ >= 0) close(file_);
  }

  void* resize(std::size_t bytes) override {
    if (file_ < 0) file_ = unnamed_file(folder_);
    bytes = std::max(bytes, kLeastFileBytes);
    if (bytes <= size_) return bytes_;
    allocate(bytes);
    void* const mapped = bytes_
                             ? mremap(bytes_, size_, bytes, MREMAP_MAYMOVE)
                             : mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, file_, 0);
    if (mapped == MAP_FAILED) no_room(bytes, errno);
    size_ = bytes;
    return bytes_ = mapped;
  }

  // Closes the file, which the mapping keeps alive: a thousand shards would need too many
  // descriptors.
  void seal(std::size_t bytes) override {
    if (file_ < 0) return;
    if (bytes_ && ftruncate(file_, static_cast<off_t>(bytes)) != 0) no_room(bytes, errno);
    close(std::exchange(file_, -1));
    sealed_ = true;
  }
  bool grows() const override { return !sealed_; }
  bool writable() const override { return true; }

 private:
  // Reserves disk space before a page is used. Otherwise, a full disk ends the process with SIGBUS,
  // and a file above the size limit of the process with SIGXFSZ.
  void allocate(std::size_t bytes) {
    rlimit limit{};
    if (getrlimit(RLIMIT_FSIZE, &limit) == 0 && bytes > limit.rlim_cur) no_room(bytes, EFBIG);
    int error = 0;
    do {
      error = posix_fallocate(file_, static_cast<off_t>(size_), static_cast<off_t>(bytes - size_));
    } while (error == EINTR);
    if (error != 0) no_room(bytes, error);
  }
  [[noreturn]] void no_room(std::size_t bytes, int error) const {
    refuse(folder_,
           "no room for a file of " + std::to_string(bytes) + " bytes: " + std::strerror(error));
  }

  const std::string folder_;
  int file_ = -1;
  bool sealed_ = false;
  void* bytes_ = nullptr;
  std::size_t size_ = 0;
};

class InputBlock final : public Block {
 public:
  InputBlock(void* bytes, std::size_t size) : bytes_(bytes), size_(size) {}
  ~InputBlock() override { munmap(bytes_, size_); }
  void* resize(std::size_t) override { std::abort(); }
  void seal(std::size_t) override {}
  bool grows() const override { return false; }
  bool writable() const override { return false; }

 private:
  void* const bytes_;
  const std::size_t size_;
};

}  // namespace

DataStore::DataStore(std::string folder) : folder_(std::move(folder)) {
  if (on_disk()) close(unnamed_file(folder_));
}

std::shared_ptr<Block> DataStore::block() const {
  if (on_disk()) return std::make_shared<FileBlock>(folder_);
  return std::make_shared<MemoryBlock>();
}

MappedFile map_file(const std::string& file, std::uint64_t size) {
  const int descriptor = open(file.c_str(), O_RDONLY | O_CLOEXEC);
  if (descriptor < 0) return {};
  struct stat status {};
  void* bytes = MAP_FAILED;
  if (fstat(descriptor, &status) == 0 && static_cast<std::uint64_t>(status.st_size) == size)
    bytes = mmap(nullptr, size, PROT_READ, MAP_PRIVATE, descriptor, 0);
  close(descriptor);
  if (bytes == MAP_FAILED) return {};
  return {std::make_shared<InputBlock>(bytes, size), static_cast<const char*>(bytes)};
}

}  // namespace starling::data
