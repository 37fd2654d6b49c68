#include "tools/sim/command_line.h"

#include <cstdio>

#include "node/cli/error.h"
#include "node/config/warnings.h"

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
  return warn_of_unread_keys(load_config(sources));
}

namespace {

// One line for each value. The names of nested ones are joined by dots.
void print_lines(const std::string& name, const Json& value) {
  if (value.empty()) return;  // also null
  const auto text_of = [](const Json& one) {
    return one.is_string() ? one.get<std::string>() : one.dump();
  };
  if (value.is_object() || value.front().is_structured()) {
    for (const auto& [key, part] : value.items()) print_lines(name + "." + key, part);
    return;
  }
  std::string text;
  for (const Json& one : value) text += (text.empty() ? "" : ", ") + text_of(one);
  std::printf("%-28s %s\n", name.c_str(), text.c_str());
}

void print_table(const Json& summary) {
  for (const auto& [key, value] : summary.items())
    if (key != "nodes_detail" && key != "views" && key != "outcome" && key != "curve")
      print_lines(key, key == "status" ? summary["outcome"] : value);
}

}  // namespace

void print(const Arguments& arguments, const Json& summary) {
  if (arguments.has("json"))
    std::puts(summary.dump(2).c_str());
  else
    print_table(summary);
}

}  // namespace starling::tools
