// run_network() of starling-sim: starts starling-sim-network in its place.

#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <vector>

#include "node/cli/error.h"
#include "tools/sim/command_line.h"

namespace starling::tools {

int run_network(const Arguments&) {
  const auto self = std::filesystem::read_symlink("/proc/self/exe");
  const std::string program = self.parent_path() / "starling-sim-network";
  std::ifstream command_line("/proc/self/cmdline");
  std::vector<std::string> words;
  for (std::string word; std::getline(command_line, word, '\0');) words.push_back(word);
  std::vector<char*> arguments;
  for (std::string& word : words) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  ::execv(program.c_str(), arguments.data());
  throw RunError("cannot start " + program + ": " + std::strerror(errno) +
                 "; tools/build release builds it");
}

}  // namespace starling::tools
