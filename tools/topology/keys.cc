#include <filesystem>
#include <iostream>

#include "node/cli/error.h"
#include "node/discovery/keys.h"
#include "node/files/file.h"
#include "node/transport/curve.h"
#include "tools/topology/commands.h"

namespace starling::tools {

int make_keys(const Arguments& arguments) {
  const auto nodes = arguments.integer("nodes", 1, 10'000);
  if (!nodes) throw ConfigError("--nodes is missing: the number of key pairs");
  const std::filesystem::path folder = arguments.value("output").value_or("");
  if (folder.empty()) throw ConfigError("--output is missing: the folder for the key files");
  std::error_code error;
  std::filesystem::create_directories(folder, error);
  if (error) throw RunError("cannot create " + folder.string() + ": " + error.message());
  const std::filesystem::path book = folder / "public_keys.toml";
  if (std::filesystem::exists(book))
    throw ConfigError(book.string() + " already exists; refusing to overwrite keys");
  std::string text = "# Public keys: copy each public_key into the [[node]] table of its node.\n";
  for (std::uint32_t node = 0; node < *nodes; ++node) {
    const KeyPair pair = make_key_pair();
    write_key_file((folder / ("node-" + std::to_string(node) + ".secret")).string(), node, pair);
    text +=
        "\n[[node]]\nid = " + std::to_string(node) + "\npublic_key = \"" + pair.public_key + "\"\n";
  }
  write_file_atomically(book.string(), text);
  std::cout << *nodes << " key pairs in " << folder.string()
            << ": give node-<i>.secret only to node i; public_keys.toml is for the address book\n";
  return 0;
}

}  // namespace starling::tools
