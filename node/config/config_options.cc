#include <cstdio>
#include <set>

#include "consensus/objectives/objective.h"
#include "node/config/config.h"
#include "node/config/options.h"
#include "node/config/warnings.h"

namespace starling::config {
namespace {

constexpr std::size_t kMostNames = 16;  // longer lists have a command of their own

// Words in the code font of Markdown; "auto" and names, but not phrases such as "a number > 0".
std::string markdown_values(const Option& option) {
  const auto names = split_words(option.choices);
  if (names.empty()) return expected_values(option);
  std::string text;
  for (const std::string_view name : names)
    text += (text.empty() ? "`" : ", `") + std::string(name) + "`";
  return text + (option.automatic ? ", `auto`" : "");
}

// The name of a graph has too many choices for a page.
std::string page_values(const Option& option, bool markdown) {
  const std::size_t names = split_words(option.choices).size();
  if (names > kMostNames) return "one of " + std::to_string(names) + " names";
  return markdown ? markdown_values(option) : expected_values(option);
}

std::string text_page(const std::vector<Option>& table) {
  std::string page =
      "Configuration keys. A value comes from --set KEY=VALUE, from the environment, from the "
      "file\n"
      "or from the default; the first one found counts. The variable of shared.algorithm.kind is\n"
      "STARLING_SHARED_ALGORITHM_KIND.\n";
  std::string section;
  for (const Option& option : table) {
    const std::string in = option.key.substr(0, option.key.rfind('.'));
    if (in != section) page += "\n";
    section = in;
    page += option.key + (option.standard.empty() ? "" : " = " + option.standard) + "\n    " +
            option.help + "\n    expected: " + page_values(option, false) + "\n";
  }
  page += "\nKeys of [shared.objective] that each kind of objective reads itself:\n";
  for (const ObjectiveEntry& objective : all_objectives())
    page += "    " + std::string(objective.name) + ": " + std::string(objective.keys) +
            (objective.words.empty() ? "" : " ") + std::string(objective.words) + "\n";
  return page;
}

std::string table_cell(std::string_view text) {
  std::string cell;
  for (const char c : text) cell += c == '|' ? "\\|" : std::string(1, c);
  return cell;
}

std::string markdown_page(const std::vector<Option>& table) {
  std::string page = "| key | default | expected | meaning |\n|---|---|---|---|\n";
  for (const Option& option : table)
    page += "| `" + option.key + "` | " +
            (option.standard.empty() ? "" : "`" + option.standard + "` ") + "| " +
            page_values(option, true) + " | " + table_cell(option.help) + " |\n";
  return page;
}

}  // namespace

std::vector<CliOption> config_options() {
  return {{"config", "FILE", "the experiment, a TOML file"},
          {"set", "KEY=VALUE", "override one key, e.g. shared.algorithm.kind=extra", true},
          {"print-config", "", "print every value with its origin, and exit"},
          {"keys", "FORMAT", "print every key as text, markdown or names", false, true},
          {"check", "", "check configuration, graph and data, and exit"}};
}

Config load_config(const Arguments& arguments, const Identity& identity) {
  const auto file = arguments.value("config");
  if (!file) throw ConfigError("--config FILE is missing");
  ConfigSources sources;
  sources.file = *file;
  sources.set = arguments.values("set");
  if (const auto token = arguments.value("token-file"))
    sources.set.push_back("local.token_file=" + *token);
  sources.environment = environment_of_process();
  sources.size = identity.size;
  sources.sites = arguments.value("sites").value_or("");
  if (const auto listen = arguments.value("listen"); listen && !arguments.has("hub"))
    sources.set.push_back("local.listen=" + *listen);
  std::string join;
  for (const std::string& address : arguments.values("join"))
    join += (join.empty() ? "" : ",") + address;
  if (!join.empty()) sources.set.push_back("local.join=" + join);
  return warn_of_unread_keys(load_config(sources));
}

bool print_asked(const Arguments& arguments, const std::function<Config()>& config) {
  if (const auto format = arguments.value("keys"))
    std::fputs(keys_page(*format).c_str(), stdout);
  else if (arguments.has("print-config"))
    std::fputs(print_config(config()).c_str(), stdout);
  else
    return false;
  return true;
}

std::string keys_page(std::string_view format) {
  Config defaults;
  const auto table = option_table(defaults, "");
  if (format == "text") return text_page(table);
  if (format == "markdown") return markdown_page(table);
  if (format != "names")
    throw ConfigError("--keys = \"" + printable(format) + "\": expected text, markdown or names");
  std::set<std::string> names;
  for (const Option& option : table) names.insert(option.key);
  for (const ObjectiveEntry& objective : all_objectives())
    for (const Option& option : option_table(defaults, objective.name)) names.insert(option.key);
  std::string page;
  for (const std::string& name : names) page += name + "\n";
  return page;
}

}  // namespace starling::config
