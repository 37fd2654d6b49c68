#include "node/config/toml_file.h"

#include <toml++/toml.h>

#include <algorithm>

#include "node/cli/csv_field.h"
#include "node/cli/error.h"
#include "topology/text.h"

namespace starling::config {
namespace {

constexpr std::size_t kMaxTomlBytes = 1 << 20;
// Limits how deep dotted keys can nest tables: the destructors of toml++ are recursive.
constexpr std::size_t kMaxLine = 8192;

bool maps_columns(const std::string& key) {
  return key == "shared.objective.reference" || key == "shared.objective.missing_codes";
}

struct Reader {
  const std::string& name;
  const std::string& folder;
  FlatToml flat;

  std::string place(const toml::source_region& source) const {
    return name + ":" + std::to_string(source.begin.line);
  }

  [[noreturn]] void refuse(const toml::source_region& source, const std::string& what) const {
    throw ConfigError(printable(place(source)) + ": " + what);
  }

  // A quoted key may contain a dot and look like a path.
  void check_key(const toml::key& key) const {
    const auto plain = [](char c) {
      return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
             c == '_' || c == '-';
    };
    const std::string_view text = key.str();
    if (text.empty() || !std::all_of(text.begin(), text.end(), plain))
      refuse(key.source(), "unknown key \"" + printable(text) + "\"");
  }

  RawEntry entry(std::string key, const toml::node& node, const toml::key& where) const {
    RawEntry entry;
    entry.key = std::move(key);
    entry.place = place(where.source());
    entry.folder = folder;
    if (const auto* text = node.as_string()) {
      entry.value = {RawValue::Type::text, text->get()};
    } else if (const auto* whole = node.as_integer()) {
      entry.value = {RawValue::Type::integer, std::to_string(whole->get())};
    } else if (const auto* number = node.as_floating_point()) {
      entry.value.type = RawValue::Type::real;
      append_shortest(entry.value.text, number->get());
    } else if (const auto* flag = node.as_boolean()) {
      entry.value = {RawValue::Type::other, flag->get() ? "true" : "false"};
    } else {
      entry.value = {RawValue::Type::other, node.is_array()   ? "an array"
                                            : node.is_table() ? "a table"
                                                              : "a date"};
      entry.value.list = as_list(node, where);
    }
    return entry;
  }

  // The entries of a table become KEY=VALUE.
  std::optional<std::string> as_list(const toml::node& node, const toml::key& where) const {
    std::string list;
    bool plain = node.is_array() || node.is_table();
    const auto add = [&](const std::string& prefix, const toml::node& element) {
      plain = plain && (element.is_string() || element.is_number() || element.is_boolean());
      if (plain)
        list +=
            (list.empty() ? "" : ",") + csv_field(prefix + entry("", element, where).value.text);
    };
    if (const auto* array = node.as_array())
      for (const auto& element : *array) add("", element);
    if (const auto* table = node.as_table())
      for (const auto& [key, element] : *table) add(std::string(key.str()) + "=", element);
    return plain ? std::optional(list) : std::nullopt;
  }

  void flatten(const toml::table& table, const std::string& prefix) {
    for (const auto& [key, node] : table) {
      check_key(key);
      const std::string path =
          prefix.empty() ? std::string(key.str()) : prefix + "." + std::string(key.str());
      if (path == "node") {
        read_nodes(node, key);
      } else if (const auto* inner = node.as_table(); inner && !maps_columns(path)) {
        flatten(*inner, path);
      } else {
        flat.entries.push_back(entry(path, node, key));
      }
    }
  }

  void read_nodes(const toml::node& node, const toml::key& where) {
    const auto* tables = node.as_array();
    if (!tables || !tables->is_homogeneous<toml::table>())
      refuse(where.source(), "node: expected a [[node]] table for each node");
    for (const auto& element : *tables) {
      RawNode raw;
      raw.place = place(element.source());
      for (const auto& [key, value] : *element.as_table()) {
        check_key(key);
        if (key.str() == "public_key" && value.is_array())
          raw.public_keys = read_list(*value.as_array(), key, "a key, or a list of two keys");
        else if (key.str() == "listen" && value.is_array())
          raw.addresses = read_list(*value.as_array(), key, "an address, or a list of addresses");
        else
          raw.entries.push_back(entry("node." + std::string(key.str()), value, key));
      }
      flat.nodes.push_back(std::move(raw));
    }
  }

  std::vector<std::string> read_list(const toml::array& list, const toml::key& where,
                                     const char* expected) const {
    std::vector<std::string> texts;
    for (const auto& element : list) {
      if (!element.is_string())
        refuse(where.source(), "node." + std::string(where.str()) + ": expected " + expected);
      texts.push_back(element.as_string()->get());
    }
    return texts;
  }
};

void check_size(std::string_view text, const std::string& name) {
  if (text.size() > kMaxTomlBytes)
    throw ConfigError(printable(name) + ": larger than 1 MiB, which no configuration is");
  std::size_t line = 1;
  while (!text.empty()) {
    const auto end = std::min(text.find('\n'), text.size());
    if (end > kMaxLine)
      throw ConfigError(printable(name) + ":" + std::to_string(line) +
                        ": the line is longer than 8192 bytes");
    text.remove_prefix(std::min(end + 1, text.size()));
    ++line;
  }
}

}  // namespace

FlatToml parse_toml(std::string_view text, const std::string& name, const std::string& folder) {
  check_size(text, name);
  Reader reader{name, folder, {}};
  try {
    reader.flatten(toml::parse(text), "");
  } catch (const toml::parse_error& error) {
    throw ConfigError(printable(name) + ":" + std::to_string(error.source().begin.line) + ": " +
                      printable(error.description()));
  }
  return std::move(reader.flat);
}

}  // namespace starling::config
