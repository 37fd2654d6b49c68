#include "node/config/config.h"

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <set>

#include "consensus/objectives/objective.h"
#include "consensus/program/penalty_list.h"
#include "node/config/address_book.h"
#include "node/config/given_values.h"
#include "node/config/open_job.h"
#include "node/config/options.h"
#include "node/config/proxy.h"
#include "node/config/token_text.h"
#include "node/config/warnings.h"
#include "node/files/file.h"
#include "node/files/model.h"
#include "node/studies/config/site_lines.h"
#include "topology/text.h"

extern char** environ;

namespace starling::config {
namespace {

constexpr std::uint64_t kMaxConfigBytes = 1 << 20;
constexpr const char* kPatienceOfSites = "2592000";  // 30 days
constexpr const char* kObjectiveKind = "shared.objective.kind";

std::vector<RawEntry> entries_from(const std::map<std::string, std::string>& values,
                                   const char* place) {
  std::vector<RawEntry> entries;
  for (const auto& [key, value] : values)
    entries.push_back({key, {RawValue::Type::untyped, value}, place, ""});
  return entries;
}

// The places of the lines that print_config() has marked as defaults. Launchers give such a file to
// their nodes.
std::set<std::string> marked_defaults(const ConfigSources& sources) {
  std::set<std::string> places;
  std::string_view rest = sources.text ? std::string_view(*sources.text) : "";
  for (int line = 1; !rest.empty(); ++line)
    if (next_line(rest).ends_with(" # default"))
      places.insert(sources.file + ":" + std::to_string(line));
  return places;
}

// The kind of objective decides which keys [shared.objective] has, so it is read first.
std::string objective_kind(const std::vector<RawEntry>& command_line,
                           const std::map<std::string, std::string>& environment,
                           const std::vector<RawEntry>& file) {
  Config defaults;
  const auto table = option_table(defaults, "");
  const Option& option = *find_option(table, kObjectiveKind);
  std::map<std::string, std::string> variable;
  const auto found = environment.find(environment_name(kObjectiveKind));
  if (found != environment.end()) variable.insert(*found);
  for (const auto& source : {command_line, environment_entries(variable, table), file})
    for (const RawEntry& entry : source)
      if (entry.key == kObjectiveKind) return canonical_value(option, entry);
  return option.standard;
}

// Until the run has chosen among several penalties, the largest stands for them.
std::string number_or_stand_in(const Option& option, const std::string& text) {
  return has_several(option, text) ? shortest(PenaltyList::of(text).value().largest()) : text;
}

// The keys of [shared.objective] as the objective itself reads them.
std::string objective_json(const Config& config, const std::vector<Option>& table) {
  const std::string section = "shared.objective.";
  nlohmann::json json = nlohmann::json::object();
  for (const Option& option : table) {
    const auto value = config.values.find(option.key);
    if (!option.key.starts_with(section) || value == config.values.end()) continue;
    const std::string text = number_or_stand_in(option, value->second.text);
    json[option.key.substr(section.size())] =
        option.type == Option::Type::text ? nlohmann::json(text) : nlohmann::json::parse(text);
  }
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

// Takes the short forms of local.listen. libzmq would silently cut a port to 16 bits.
void complete_bind(Config& config) {
  std::string& bind = config.local.bind;
  if (!bind.empty()) bind = own_endpoint(bind);
  if (!bind.starts_with("tcp://")) return;
  const std::string port = bind.substr(bind.rfind(':') + 1);
  const bool is_number =
      !port.empty() && port.size() <= 5 && port.find_first_not_of("0123456789") == port.npos;
  if (port != "*" && !(is_number && std::stoul(port) <= UINT16_MAX))
    throw ConfigError(shown(config, "local.bind") +
                      "expected HOST:PORT, with a port up to 65535, or * for any port");
}

// text_of: gives the text of a key, or "".
template <class TextOf>
bool opens_job(TextOf text_of) {
  return !text_of("local.listen").empty() || !text_of("local.join").empty();
}

}  // namespace

std::vector<RawEntry> command_line_entries(const std::vector<std::string>& set) {
  std::map<std::string, RawEntry> entries;
  for (const std::string& item : set) {
    const auto equals = item.find('=');
    if (equals == std::string::npos || equals == 0)
      throw ConfigError("--set " + printable(item) +
                        ": expected KEY=VALUE, such as shared.stop.steps=500");
    const std::string key = item.substr(0, equals);
    entries[key] = {key, {RawValue::Type::untyped, item.substr(equals + 1)}, "--set", ""};
  }
  std::vector<RawEntry> result;
  for (auto& [key, entry] : entries) result.push_back(std::move(entry));
  return result;
}

FlatToml read_file(ConfigSources& sources) {
  if (sources.file.empty() && !sources.text) return {};
  const std::string name = sources.file.empty() ? "configuration" : sources.file;
  if (!sources.text)
    sources.text = read_text_file(sources.file, "the configuration", kMaxConfigBytes);
  return parse_toml(*sources.text, name,
                    std::filesystem::path(sources.file).parent_path().string());
}

GivenValues given_values(ConfigSources sources) {
  Config defaults;
  const auto table = option_table(defaults, sources.program);
  FlatToml file = read_file(sources);
  GivenValues given;
  given.has_book = !take_address_pattern(file.entries).origin.empty() || !file.nodes.empty();
  for (const auto& source : {command_line_entries(sources.set),
                             environment_entries(sources.environment, table), file.entries})
    for (const RawEntry& entry : source) {
      // An error would show a token. load_config() refuses it later, and also an unknown key.
      const Option* const option = find_option(table, entry.key);
      const bool checks = option && !contains_token(entry.value.text);
      given.values.try_emplace(entry.key,
                               checks ? canonical_value(*option, entry) : entry.value.text);
    }
  given.is_open = opens_job(
      [&](const char* key) { return given.values.contains(key) ? given.values.at(key) : ""; });
  if (given.is_open) given.values.merge(defaults_of_open_job());
  return given;
}

std::map<std::string, std::string> environment_of_process() {
  std::map<std::string, std::string> result;
  for (char** variable = environ; variable && *variable; ++variable) {
    const std::string_view text = *variable;
    const auto equals = text.find('=');
    if (equals == std::string_view::npos) continue;
    if (text.starts_with("STARLING_SHARED_") || text.starts_with("STARLING_LOCAL_"))
      result.emplace(text.substr(0, equals), text.substr(equals + 1));
  }
  return result;
}

Config load_config(const ConfigSources& sources) {
  Config config;
  config.file = sources.file;
  config.sources = sources;
  FlatToml file = read_file(config.sources);
  const auto marked = marked_defaults(config.sources);
  const AddressPattern pattern = take_address_pattern(file.entries);
  std::map<std::string, std::string> site_defaults;
  auto size = sources.size;
  if (!sources.sites.empty()) {
    if (!file.nodes.empty() || !pattern.origin.empty())
      throw ConfigError("--sites replaces the address book of " + sources.file + "; remove either");
    file.nodes = read_site_lines(sources.sites);
    size = Identity::Value{static_cast<std::uint32_t>(read_address_book(file.nodes).size()),
                           "sites in " + sources.sites};
    site_defaults = {{"local.secret_key_file", kSiteSecret},
                     {"local.start_limit", kPatienceOfSites},
                     {"local.hold_limit", kPatienceOfSites}};
  }
  const auto command_line = command_line_entries(sources.set);
  const auto table =
      option_table(config, !sources.program.empty()
                               ? sources.program
                               : objective_kind(command_line, sources.environment, file.entries));

  // Weaker sources are checked, too, but do not replace a value.
  for (const auto& source : {entries_from(sources.kept, "the checkpoint"), command_line,
                             environment_entries(sources.environment, table), file.entries,
                             entries_from(sources.program_defaults, "the program"),
                             entries_from(site_defaults, "--sites")})
    for (const RawEntry& entry : source) {
      if (contains_token(entry.value.text))
        throw ConfigError(printable(entry.key) +
                          " holds a token, but settings appear in logs; put the token into "
                          "STARLING_TOKEN, or into the file that local.token_file names");
      if (entry.key == kObjectiveKind && !sources.program.empty()) {
        if (entry.value.text == sources.program) continue;
        throw ConfigError(printable(entry.place) + ": " + entry.key +
                          ": the objective of this run is in your program; remove this key");
      }
      const Option& option = require_option(table, entry);
      const std::string text = canonical_value(option, entry);
      const bool by_default =
          sources.kept.contains(option.key) ||
          (text == option.standard && (text == "auto" || marked.contains(entry.place)));
      config.values.try_emplace(
          option.key, ConfigValue{toml_value(option, text), entry.place, text, by_default});
    }
  if (!sources.program.empty()) note_value(config, kObjectiveKind, sources.program, "the program");
  if (opens_job([&](const char* key) {
        return config.values.contains(key) ? config.values.at(key).text : "";
      })) {
    size.reset();
    for (const auto& [key, text] : defaults_of_open_job())
      config.values.try_emplace(
          key, ConfigValue{toml_value(*find_option(table, key), text), "an open job", text});
  }
  if (size && !config.values.contains("shared.topology.file")) {
    const std::string nodes = std::to_string(size->number);
    config.values.try_emplace("shared.topology.nodes", ConfigValue{nodes, size->source, nodes});
  }
  for (const Option& option : table) {
    const auto value = config.values.find(option.key);
    if (value == config.values.end()) {
      if (!option.standard.empty())
        config.values[option.key] = {toml_value(option, option.standard), "default",
                                     option.standard, true};
    } else if (option.path && value->second.text.empty()) {
      config.values.erase(value);  // "" removes the file that a weaker source gives
    } else if (option.automatic && value->second.text == "auto") {
      if (option.is_auto) *option.is_auto = true;
    } else if (option.store) {
      option.store(number_or_stand_in(option, value->second.text));
      if (has_several(option, value->second.text)) *option.several = value->second.text;
    }
  }
  config.shared.objective.config = objective_json(config, table);
  config.shared.objective.box = sources.program_box;
  config.shared.topology.file_text = sources.graph_text;
  config.nodes = read_address_book(file.nodes);
  complete_bind(config);
  if (is_open(config)) check_keys_of_open_job(config, !pattern.origin.empty());
  complete_settings(config);
  if (is_open(config)) check_way_of_open_job(config);
  if (!pattern.listen.empty() || !pattern.public_keys.empty()) {
    if (!config.nodes.empty())
      throw ConfigError(pattern.origin + ": [nodes] replaces the [[node]] tables; remove either");
    config.nodes = expand(pattern, config.shared.topology.nodes);
  }
  const std::uint32_t nodes = config.shared.topology.nodes;
  if (size && size->number != nodes)
    throw ConfigError(size->source + " = " + std::to_string(size->number) +
                      ": shared.topology.nodes is " + std::to_string(nodes) +
                      "; start as many nodes, or change the key");
  proxy_of(config.local);
  check_address_book(config.nodes, nodes, config.shared.security);
  if ((encrypted(config) || is_open(config)) && is_auto(config, "shared.checksum"))
    config.shared.checksum = "header";
  if (!sources.quiet && sources.program.empty())
    for (const std::string& warning : config.warnings) warn_once(warning);
  return config;
}

Config load_config(const std::string& file, const std::vector<std::string>& set) {
  ConfigSources sources;
  sources.file = file;
  sources.set = set;
  sources.environment = environment_of_process();
  return load_config(sources);
}

bool has_intercept(const ObjectiveSettings& settings) {
  return find_objective(settings.kind)->loss_curvature > 0 && settings.intercept;
}

bool needs_statistics(const ObjectiveSettings& settings) {
  return has_intercept(settings) || settings.scale == "standardize" || settings.scale == "auto" ||
         settings.missing == "mean" || !settings.weights.empty() || !settings.trials.empty() ||
         !settings.class_weights.empty();
}

Config with_penalty(Config config, double l1, double l2) {
  ObjectiveSettings& objective = config.shared.objective;
  objective.l1 = l1;
  objective.l2 = l2;
  objective.config = with_l2(objective.config, l2);
  return config;
}

std::map<std::string, std::string> texts_of(const Config& config) {
  std::map<std::string, std::string> texts;
  for (const auto& [key, value] : config.values) texts[key] = value.text;
  return texts;
}

void note_value(Config& config, const std::string& key, const std::string& text,
                const std::string& origin) {
  config.values[key] = {toml_quoted(text), origin, text};
}

Book book_of(const Config& config) {
  Book book{config.shared.topology.nodes, {}};
  for (const NodeAddress& node : config.nodes)
    if (node.removed) book.removed.push_back(node.id);
  return book;
}

bool encrypted(const Config& config) {
  return std::ranges::any_of(config.nodes,
                             [](const auto& node) { return !node.public_key.empty(); });
}

const NodeAddress& node_address(const Config& config, std::uint32_t id) {
  for (const NodeAddress& node : config.nodes)
    if (node.id == id && node.removed)
      throw ConfigError(node.origin + ": node " + std::to_string(id) +
                        " is removed for good; stop it. To return, its host needs a new id");
    else if (node.id == id)
      return node;
  throw ConfigError("node " + std::to_string(id) + " is not in the address book, which has " +
                    std::to_string(config.nodes.size()) + " [[node]] tables");
}

std::vector<Option> options_of(const Config& config) {
  static Config defaults;
  return option_table(defaults, config.shared.objective.kind);
}

std::map<std::string, std::string> shared_values(const Config& config, std::string_view without) {
  const std::string groups = "groups:";
  std::map<std::string, std::string> result;
  for (const Option& option : options_of(config)) {
    const auto value = config.values.find(option.key);
    if (value == config.values.end() || !option.key.starts_with("shared.")) continue;
    if (!without.empty() && option.key.starts_with(without)) continue;
    const std::string& text = value->second.text;
    const bool is_data =
        option.key == "shared.objective.data" || option.key == "shared.objective.labels";
    if (option.path && !text.starts_with("label="))
      result[option.key] = (is_data ? data_digest : file_digest)(text, option.key);
    else if (option.key == "shared.objective.partition" && text.starts_with(groups))
      result[option.key] = groups + file_digest(text.substr(groups.size()), option.key);
    else
      result[option.key] = exact_value(option, text);
  }
  std::string ids;
  for (const NodeAddress& node : config.nodes) {
    ids += (ids.empty() ? "" : " ") + std::to_string(node.id);
    if (node.removed) result[kRemovedSetting] += " " + std::to_string(node.id);
    for (const std::string& key : node.public_key)
      result["node." + std::to_string(node.id) + ".public_key"] += " " + key;
  }
  if (!config.nodes.empty()) result["node.ids"] = ids;
  return result;
}

// After gossip, each host has its own model of the same run. What they have in common counts.
std::map<std::string, std::string> values_for_neighbors(const Config& config) {
  std::map<std::string, std::string> values = shared_values(config);
  const auto start = values.find("shared.objective.start");
  if (start == values.end()) return values;
  try {
    const Model model = read_model(config.shared.objective.start, "training.");
    start->second = "a model of " + model.objective + " " + model.settings + " from " +
                    std::to_string(model.rows) + " rows of " + std::to_string(model.inputs) +
                    " columns";
  } catch (const RunError&) {
    return values;  // a model that has only x
  }
  return values;
}

}  // namespace starling::config
