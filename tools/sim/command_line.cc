#include "tools/sim/command_line.h"

#include <cstdio>

#include "node/cli/error.h"

namespace starling::tools {

Config configuration(const Arguments& arguments, std::optional<std::uint64_t> nodes) {
  const auto file = arguments.value("config");
  if (!file && !arguments.has("set") && !arguments.has("programs"))
    throw ConfigError("--config is missing; example: --config configs/quickstart.toml");
  ConfigSources sources;
  if (file) sources.file = *file;
  sources.set = arguments.values("set");
  if (arguments.has("programs")) sources.program = "program";
  sources.environment = environment_of_process();
  if (!nodes) nodes = arguments.integer("nodes", 1, 10'000'000);
  if (nodes) sources.set.push_back("shared.topology.nodes=" + std::to_string(*nodes));
  if (const auto seed = arguments.integer("seed", 0, INT64_MAX))
    sources.set.push_back("shared.seed=" + std::to_string(*seed));
  return load_config(sources);
}

namespace {

void print_table(const Json& summary) {
  for (const auto& [key, value] : summary.items()) {
    if (key == "nodes_detail" || key == "views" || key == "outcome" || key == "curve" ||
        value.is_null())
      continue;
    const Json& shown = key == "status" ? summary["outcome"] : value;
    std::printf("%-20s %s\n", key.c_str(),
                (shown.is_string() ? shown.get<std::string>() : shown.dump()).c_str());
  }
}

}  // namespace

void print(const Arguments& arguments, const Json& summary) {
  if (arguments.has("json"))
    std::puts(summary.dump(2).c_str());
  else
    print_table(summary);
}

}  // namespace starling::tools
