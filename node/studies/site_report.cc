#include "node/studies/site_report.h"

#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <vector>

#include "node/cli/error.h"

namespace starling::tools {

void write_site_report(const std::string& folder) {
  std::error_code ignored;
  const auto own = std::filesystem::read_symlink("/proc/self/exe", ignored);
  std::vector<std::string> words{own.parent_path() / "starling", "collect", "--site", "--", folder};
  std::vector<char*> arguments;
  arguments.reserve(words.size() + 1);
  for (std::string& word : words) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  pid_t child = 0;
  int status = 1;
  if (posix_spawn(&child, arguments[0], nullptr, nullptr, arguments.data(), environ) == 0)
    while (waitpid(child, &status, 0) < 0 && errno == EINTR) continue;
  if (status != 0)
    std::fprintf(
        stderr,
        "starling-node: no report; `starling collect --site` writes it from %s, and needs Python\n",
        printable(folder).c_str());
}

}  // namespace starling::tools
