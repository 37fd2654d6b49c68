#include "tools/sim/soak_data.h"

#include <cerrno>
#include <cstdlib>
#include <sstream>

#include "node/cli/error.h"
#include "node/data/experiment/node_rows.h"
#include "node/files/file.h"
#include "topology/random.h"

namespace starling::tools {
namespace {

// Beside an installed program or above the build folder.
std::string example_table() {
  namespace fs = std::filesystem;
  const fs::path programs = fs::read_symlink("/proc/self/exe").parent_path();
  for (const fs::path& root :
       {fs::path("."), programs / "../share/starling", programs / "../../.."})
    if (const fs::path file = root / "data/heart_scale.libsvm"; fs::exists(file))
      return file.lexically_normal();
  throw RunError("--soak needs data/heart_scale.libsvm; start it in the folder of Starling");
}

std::string wide_rows() {
  constexpr std::uint32_t kRows = 96, kWords = 256, kStretch = SoakData::kWideColumns / kWords;
  RandomStream draw(1, Purpose::simulation, 0, 0);
  std::string text;
  for (std::uint32_t row = 0; row < kRows; ++row) {
    text += draw.below(2) == 0 ? "-1" : "1";
    for (std::uint32_t word = 0; word < kWords; ++word)
      text += " " + std::to_string(1 + word * kStretch + draw.below(kStretch)) + ":0.25";
    text += "\n";
  }
  return text;
}

}  // namespace

SoakData::SoakData() : table_(example_table()) {
  std::istringstream rows(read_text_file(table_, "--soak", 1 << 20));
  std::string folder = std::filesystem::temp_directory_path() / "starling-soak-XXXXXX";
  if (mkdtemp(folder.data()) == nullptr) throw_write_error(folder, errno);
  folder_ = folder;
  const std::string comment = "#" + std::string(1 << 16, '-') + "\n";
  std::string large = rows.str();
  while (large.size() < kLargeFileBytes) large += comment;
  write_file_atomically(large_table(), large);
  write_file_atomically(wide_table(), wide_rows());
  for (std::uint32_t site = 0; site < kSites; ++site) {
    const std::uint32_t count = 20 + 12 * (site % 3);  // unequal, so that the weights matter
    std::string part;
    std::string row;
    for (std::uint32_t k = 0; k < count && std::getline(rows, row); ++k) part += row + "\n";
    write_file_atomically(folder_ / ("site-" + std::to_string(site) + ".libsvm"), part);
  }
}

SoakData::~SoakData() {
  std::error_code ignored;
  if (!kept_) std::filesystem::remove_all(folder_, ignored);
}

}  // namespace starling::tools
