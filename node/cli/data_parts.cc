#include "node/cli/data_parts.h"

#include <fnmatch.h>

#include <algorithm>
#include <filesystem>
#include <set>
#include <string_view>
#include <utility>

#include "node/cli/error.h"

namespace starling::cli {
namespace {

namespace fs = std::filesystem;

constexpr const char* kWildcards = "*?[";
constexpr const char* kDigits = "0123456789";

bool is_folder(const fs::path& path) {
  std::error_code error;
  return fs::is_directory(path, error);
}

bool is_present(const fs::path& path) {
  std::error_code error;
  return fs::exists(fs::symlink_status(path, error));
}

// Hadoop and Spark begin such names with '_' or '.'.
bool is_bookkeeping(std::string_view name) {
  return name.starts_with('.') || name.starts_with('_') || name.ends_with(".crc") ||
         name.ends_with('~') || name == "Thumbs.db" || name == "desktop.ini";
}

// Adds the entries of the folder that fit one step of a pattern. A name that exists stands for
// itself, so that the folders above the parts may have any name.
void add_matches(const fs::path& folder, const fs::path& step, std::vector<fs::path>& found) {
  const bool has_wildcard = step.string().find_first_of(kWildcards) != std::string::npos;
  if (step != "*" && is_present(folder / step)) return found.push_back(folder / step);
  const fs::path listed = folder.empty() ? "." : folder;
  if (!has_wildcard || !is_folder(listed)) return;
  std::error_code error;
  for (fs::directory_iterator entry(listed, error), end; !error && entry != end;
       entry.increment(error)) {
    const std::string name = entry->path().filename();
    if (!is_bookkeeping(name) && fnmatch(step.c_str(), name.c_str(), 0) == 0)
      found.push_back(folder / name);
  }
  if (error) throw ConfigError(listed.string() + ": " + error.message());
}

// Pads each number with zeros, so that the order of bytes becomes the natural one.
std::string sort_key(std::string_view name) {
  constexpr std::size_t kWidth = 20;
  std::string key;
  while (!name.empty()) {
    const std::size_t digits = std::min(name.find_first_not_of(kDigits), name.size());
    if (digits > 0) key.append(kWidth - std::min(digits, kWidth), '0');
    const std::size_t length = std::max<std::size_t>(digits, 1);
    key += name.substr(0, length);
    name.remove_prefix(length);
  }
  return key;
}

// `gzip -k` and zstd keep the file that they have read, so its rows would count twice.
void refuse_packed_copies(const std::string& path, const std::vector<std::string>& parts) {
  const std::set<std::string_view> all(parts.begin(), parts.end());
  for (const std::string_view part : parts)
    for (const std::string_view suffix : {".gz", ".bz2", ".xz", ".zst"})
      if (part.ends_with(suffix) && all.contains(part.substr(0, part.size() - suffix.size())))
        throw ConfigError(path + ": has " + printable(std::string(part)) +
                          " and its unpacked copy: remove one, or leave it out with a pattern");
}

}  // namespace

bool names_parts(const std::string& path) {
  return is_folder(path) || (path.find_first_of(kWildcards) != path.npos && !is_present(path));
}

std::vector<std::string> parts_of(const std::string& path) {
  if (!names_parts(path)) return {path};
  const bool whole_folder = is_folder(path);
  std::vector<fs::path> found(1);
  for (const fs::path& step : whole_folder ? fs::path(path) / "*" : fs::path(path))
    for (const fs::path& folder : std::exchange(found, {})) add_matches(folder, step, found);
  if (found.empty())
    throw ConfigError(path + (whole_folder ? ": is a folder without data files"
                                           : ": no file matches this pattern"));
  std::vector<std::pair<std::string, std::string>> keyed;
  keyed.reserve(found.size());
  for (const fs::path& part : found) keyed.emplace_back(sort_key(part.string()), part);
  std::ranges::sort(keyed);
  std::vector<std::string> parts;
  for (auto& [key, part] : keyed) {
    if (is_folder(part))
      throw ConfigError(path + ": has the folder " + printable(part) +
                        " among its parts: name the files with a pattern, such as DIR/*.csv or "
                        "DIR/*/*.parquet");
    parts.push_back(std::move(part));
  }
  refuse_packed_copies(path, parts);
  return parts;
}

}  // namespace starling::cli
