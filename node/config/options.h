#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "consensus/program/settings.h"
#include "node/config/toml_file.h"
#include "topology/text.h"

namespace starling::config {

struct Config;

// One configuration key. The lists in consensus/program/settings.h and config.h make them.
struct Option {
  static constexpr double kUnlimited = std::numeric_limits<double>::max();
  // ids: node ids, separated by commas. number: an integer or a real. flag: true or false.
  enum class Type { text, ids, integer, real, number, flag };

  std::string key;  // "shared.algorithm.kind"
  Type type = Type::text;
  std::string help;
  // Stores a canonical value in the member; empty for a key that only the objective reads.
  std::function<void(const std::string& canonical)> store;
  std::string standard;  // the default in canonical form; empty: no value unless given

  // Accepted names, separated by spaces; empty: any text. "max:V" stands for a positive number V,
  // "groups:FILE" for a path.
  std::string choices;
  double least = 0, most = kUnlimited;
  bool above_least = false;        // `least` itself is not accepted
  bool automatic = false;          // "auto" is accepted
  bool* is_auto = nullptr;         // it sets this member
  std::string* several = nullptr;  // this member takes a PenaltyList that is no single number
  bool path = false;
  bool takes_literal = false, takes_list = false;  // TOML types that stand for a text
  bool objective_only = false;                     // only for objectives that read the key

  // The modifiers in a list of keys (settings.h).
  Option& from(double low, double high = kUnlimited);
  Option& above(double low, double high = kUnlimited);
  Option& one_of(std::string_view names);
  Option& file();
  Option& literal();
  Option& list();
  Option& or_auto();
  Option& auto_sets(bool& flag);
  Option& or_several(std::string& text);
  Option& optional();
  Option& own();
};

// Collects the keys of a settings struct: the `key` of its list_keys().
class KeyList {
 public:
  template <class Value>
  Option& operator()(std::string_view name, Value& member, std::string_view help) {
    Option& option = options.emplace_back();
    option.key = prefix_ + std::string(name);
    option.help = help;
    bind_member(option, member);
    return option;
  }
  template <class Section>
  void section(const std::string& name, Section& settings) {
    const std::string outer = prefix_;
    prefix_ += name + ".";
    settings.list_keys(*this);
    prefix_ = outer;
  }
  std::vector<Option> options;

 private:
  std::string prefix_;
};

// Sets type, default and `store` of a key from its member.
void bind_member(Option& option, std::string& member);
void bind_member(Option& option, Precision& member);
void bind_member(Option& option, bool& member);
void bind_member(Option& option, std::vector<std::uint32_t>& member);
void bind_member(Option& option, int& member);
void bind_member(Option& option, std::uint32_t& member);
void bind_member(Option& option, std::uint64_t& member);
void bind_member(Option& option, double& member);
void bind_member(Option& option, std::optional<double>& member);

// Every key of [shared] and [local] in the order of the documentation, bound to the members of
// `config`, which has its defaults.
//
// objective_kind  [shared.objective] gets the keys that this kind reads; empty: the listed keys
std::vector<Option> option_table(Config& config, std::string_view objective_kind);

// Every key that may have a value in this configuration.
std::vector<Option> options_of(const Config& config);

struct ConfigSources;

// --set section.key=value; the last one of a key wins.
std::vector<RawEntry> command_line_entries(const std::vector<std::string>& set);
// Also keeps the text of the file in the sources.
FlatToml read_file(ConfigSources& sources);

const Option* find_option(const std::vector<Option>& table, std::string_view key);
// Errors  ConfigError for an unknown key, with the nearest name.
const Option& require_option(const std::vector<Option>& table, const RawEntry& entry);

// What the key accepts: "one of ring, path", "a number > 0, or auto".
std::string expected_values(const Option& option);

// STARLING_SHARED_ALGORITHM_KIND for shared.algorithm.kind.
std::string environment_name(std::string_view key);
// Errors  ConfigError for a variable that does not name a key.
std::vector<RawEntry> environment_entries(const std::map<std::string, std::string>& environment,
                                          const std::vector<Option>& table);

// The canonical text of a value: integers in decimal, reals in the shortest form, absolute paths.
// Errors  ConfigError "PLACE: KEY = VALUE: expected ...".
std::string canonical_value(const Option& option, const RawEntry& entry);

// Whether that text belongs to Option::several.
bool has_several(const Option& option, std::string_view canonical);

// A canonical value in a TOML file.
std::string toml_value(const Option& option, std::string_view canonical);
// A canonical value as nodes compare it: reals with 17 digits.
std::string exact_value(const Option& option, const std::string& canonical);

// Derives settings from others, such as the number of nodes from the graph, and checks what no
// single key can check.
//
// Errors  ConfigError with key and value.
void complete_settings(Config& config);

}  // namespace starling::config
