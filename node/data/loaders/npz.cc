#include "node/data/loaders/npz.h"

#include <zip.h>

#include <algorithm>

#include "node/cli/error.h"

namespace starling::data {
namespace {

constexpr std::string_view kSuffix = ".npy";
constexpr zip_int64_t kMostArrays = 1000;

class MemberSource final : public Source {
 public:
  MemberSource(const Source& file, zip_t* archive, const std::string& name)
      : Source(file.name() + ": array " + double_quoted(name), kSourceBufferBytes),
        member_(nullptr, zip_fclose) {
    const std::string entry = name + std::string(kSuffix);
    if (zip_stat(archive, entry.c_str(), 0, &status_) == 0)
      member_.reset(zip_fopen_index(archive, status_.index, 0));
    if (!member_) fail(std::string("cannot be opened (") + zip_strerror(archive) + ")");
    const auto packed =
        std::min<std::uint64_t>(status_.comp_size, file.seekable_size().value_or(0));
    refuse_expansion(*this, packed, status_.size);
    show_progress_as(file.name());
  }

  std::uint64_t size() const { return status_.size; }

 private:
  // It never seeks, because libzip then could not compare the checksum at the end.
  std::size_t fetch(char* target, std::size_t size) override {
    std::size_t done = 0;
    while (done < size) {
      const zip_int64_t count = zip_fread(member_.get(), target + done, size - done);
      if (count < 0) fail_damaged();
      if (count == 0) break;
      done += static_cast<std::size_t>(count);
    }
    if (offset() + done > status_.size) fail("is damaged (it is longer than the archive says)");
    return done;
  }

  [[noreturn]] void fail_damaged() const {
    fail(std::string("is damaged (") + zip_file_strerror(member_.get()) + ")");
  }

  std::unique_ptr<zip_file_t, int (*)(zip_file_t*)> member_;
  zip_stat_t status_{};
};

}  // namespace

// The header of the first file has the length of its name at byte 26, and the name at byte 30.
bool is_npz(std::string_view start) {
  constexpr std::size_t kLength = 26, kName = 30;
  return start.starts_with("PK\3\4") && start.size() > kName &&
         start.substr(kName, static_cast<unsigned char>(start[kLength])).ends_with(kSuffix);
}

Npz::Npz(const Source& file) : file_(file), archive_(nullptr, zip_discard) {
  int code = 0;
  archive_.reset(zip_open(file.name().c_str(), ZIP_RDONLY, &code));
  if (!archive_) {
    zip_error_t error;
    zip_error_init_with_code(&error, code);
    const std::string why = zip_error_strerror(&error);
    zip_error_fini(&error);
    fail("the NPZ archive is damaged or cut off (" + why + ")");
  }
  const zip_int64_t entries = zip_get_num_entries(archive_.get(), 0);
  if (entries > kMostArrays)
    fail("has more than " + std::to_string(kMostArrays) + " arrays: save the rows as one array");
  for (zip_int64_t k = 0; k < entries; ++k) {
    const char* const entry = zip_get_name(archive_.get(), static_cast<zip_uint64_t>(k), 0);
    std::string name = entry ? entry : "";
    if (!name.ends_with(kSuffix)) continue;
    name.resize(name.size() - kSuffix.size());
    MemberSource source(file_, archive_.get(), name);
    arrays_[name] = npy_header(source, /*any_type=*/true);
  }
}

Npz::Member Npz::open(const std::string& name) const {
  if (!arrays_.contains(name)) fail("has no array " + double_quoted(name));
  auto source = std::make_unique<MemberSource>(file_, archive_.get(), name);
  StoredArray array = npy_header(*source);
  const std::uint64_t numbers = (source->size() - source->offset()) / array.type->bytes;
  if (!array.shape.empty() && array.columns() > 0 && numbers / array.columns() != array.rows())
    source->fail("is damaged (its size does not fit its shape)");
  array.size_is_checked = true;
  return {std::move(source), std::move(array)};
}

std::string Npz::short_text(const std::string& name) const {
  constexpr std::size_t kMostBytes = 64;
  MemberSource source(file_, archive_.get(), name);
  npy_header(source, /*any_type=*/true);
  std::string text(source.peek().substr(0, kMostBytes));
  std::erase(text, '\0');  // NumPy's Unicode has four bytes for each letter
  return text;
}

}  // namespace starling::data
