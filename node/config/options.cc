#include "node/config/options.h"

#include <algorithm>
#include <cctype>

#include "consensus/algorithms/registry.h"
#include "consensus/objectives/objective.h"
#include "consensus/optimizers/optimizer.h"
#include "consensus/program/step_schedule.h"
#include "consensus/robust/aggregator.h"
#include "consensus/robust/attack.h"
#include "node/cli/error.h"
#include "node/config/config.h"
#include "topology/directed_matrix.h"
#include "topology/generators.h"
#include "topology/mixing_matrix.h"
#include "topology/schedule.h"
#include "topology/text.h"

namespace starling::config {
namespace {

// The names of a registry, separated by spaces.
template <class Entries>
std::string registry_names(const Entries& entries) {
  std::string text;
  for (const auto& entry : entries) text += (text.empty() ? "" : " ") + std::string(entry.name);
  return text;
}

// The registries that a key may name: one_of("none {algorithms}").
std::string registered(std::string_view registry) {
  if (registry == "objectives") return registry_names(all_objectives());
  if (registry == "graphs") return registry_names(graph_kinds());
  if (registry == "directed_graphs") return registry_names(digraph_kinds());
  if (registry == "schedules") return registry_names(schedule_kinds());
  if (registry == "weights") return registry_names(weight_rules());
  if (registry == "directed_weights") return registry_names(directed_rules());
  if (registry == "codecs") return registry_names(all_codecs());
  if (registry == "aggregators") return registry_names(all_aggregators());
  if (registry == "algorithms") return registry_names(all_algorithms());
  if (registry == "optimizers") return registry_names(all_optimizers());
  if (registry == "step_schedules") return registry_names(step_schedules());
  if (registry == "attacks") return registry_names(attacks());
  throw std::logic_error("no registry " + std::string(registry));
}

}  // namespace

Option& Option::from(double low, double high) {
  least = low;
  most = high;
  return *this;
}
Option& Option::above(double low, double high) {
  above_least = true;
  return from(low, high);
}
Option& Option::one_of(std::string_view names) {
  for (const std::string_view name : split_words(names))
    choices +=
        (choices.empty() ? "" : " ") +
        (name.starts_with('{') ? registered(name.substr(1, name.size() - 2)) : std::string(name));
  return *this;
}
Option& Option::file() {
  path = true;
  return *this;
}
Option& Option::literal() {
  takes_literal = true;
  return *this;
}
Option& Option::list() {
  takes_list = true;
  return literal();
}
Option& Option::or_auto() {
  automatic = true;
  standard = "auto";
  return *this;
}
Option& Option::auto_sets(bool& flag) {
  automatic = true;
  is_auto = &flag;
  return *this;
}
Option& Option::or_several(std::string& text) {
  several = &text;
  return *this;
}
Option& Option::optional() {
  standard.clear();
  return *this;
}
Option& Option::own() {
  objective_only = true;
  return *this;
}

std::vector<Option> option_table(Config& config, std::string_view objective_kind) {
  KeyList keys;
  keys.section("shared", config.shared);
  keys.section("local", config.local);
  std::vector<Option>& table = keys.options;

  const std::string section = "shared.objective.";
  const ObjectiveEntry* const objective = find_objective(objective_kind);
  const auto numbers = split_words(objective ? objective->keys : "");
  auto words = split_words(objective ? objective->words : "");
  if (objective_kind == "plugin") words = {"library", "options"};
  const auto reads = [&](std::string_view key) {
    const std::string_view name = key.substr(section.size());
    return std::find(numbers.begin(), numbers.end(), name) != numbers.end() ||
           std::find(words.begin(), words.end(), name) != words.end();
  };
  if (objective)
    std::erase_if(table, [&](const Option& o) { return o.objective_only && !reads(o.key); });

  // The other keys of this kind of objective, which checks them itself.
  std::vector<Option> own;
  const auto add = [&](std::string_view name, Option::Type type) {
    Option option;
    option.key = section + std::string(name);
    if (find_option(table, option.key)) return;
    option.type = type;
    option.takes_list = option.takes_literal = type == Option::Type::text;
    option.help = "read by " + std::string(objective_kind);
    option.least = -Option::kUnlimited;
    own.push_back(std::move(option));
  };
  for (const std::string_view name : numbers) add(name, Option::Type::number);
  for (const std::string_view name : words) add(name, Option::Type::text);
  const auto end = std::find_if(table.rbegin(), table.rend(), [&](const Option& option) {
                     return option.key.starts_with(section);
                   }).base();
  table.insert(end, own.begin(), own.end());
  return std::move(table);
}

const Option* find_option(const std::vector<Option>& table, std::string_view key) {
  const auto found = std::find_if(table.begin(), table.end(),
                                  [&](const Option& option) { return option.key == key; });
  return found == table.end() ? nullptr : &*found;
}

const Option& require_option(const std::vector<Option>& table, const RawEntry& entry) {
  if (const Option* option = find_option(table, entry.key)) return *option;
  const std::string place = printable(entry.place) + ": ", key = printable(entry.key);
  const std::string section = entry.key.substr(0, entry.key.rfind('.') + 1);
  std::vector<std::string_view> keys, names;
  std::string list;
  for (const Option& option : table) {
    if (option.key.ends_with("." + entry.key))  // algorithm.kind
      throw ConfigError(place + "unknown key " + key + " (did you mean '" + option.key + "'?)");
    keys.push_back(option.key);
    if (!option.key.starts_with(section) || option.key.rfind('.') + 1 != section.size()) continue;
    names.push_back(std::string_view(option.key).substr(section.size()));
    list += (list.empty() ? "" : ", ") + std::string(names.back());
  }
  const std::string message = place + "unknown key " + key;
  if (names.empty()) {
    const bool rooted = entry.key.starts_with("shared.") || entry.key.starts_with("local.");
    throw ConfigError(message + did_you_mean(rooted ? entry.key : "shared." + entry.key, keys));
  }
  // Only the last name is compared: long keys of one section all look alike.
  const std::string nearest = nearest_name(entry.key.substr(section.size()), names);
  throw ConfigError(message +
                    (nearest.empty() ? "" : " (did you mean '" + section + nearest + "'?)") +
                    "; the keys of " + section.substr(0, section.size() - 1) + " are " + list);
}

std::string environment_name(std::string_view key) {
  std::string name = "STARLING_";
  for (const char c : key)
    name += c == '.' ? '_' : static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  return name;
}

std::vector<RawEntry> environment_entries(const std::map<std::string, std::string>& environment,
                                          const std::vector<Option>& table) {
  std::map<std::string, std::string> keys;
  for (const Option& option : table) keys.emplace(environment_name(option.key), option.key);
  std::vector<std::string_view> names;
  for (const auto& [name, key] : keys) names.push_back(name);
  std::vector<RawEntry> entries;
  for (const auto& [name, value] : environment) {
    const auto found = keys.find(name);
    if (found == keys.end())
      throw ConfigError("environment: unknown key " + printable(name) + did_you_mean(name, names));
    entries.push_back({found->second, {RawValue::Type::untyped, value}, "environment " + name, ""});
  }
  return entries;
}

}  // namespace starling::config
