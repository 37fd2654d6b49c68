#include "node/config/options.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstdio>
#include <filesystem>

#include "consensus/program/penalty_list.h"
#include "node/cli/error.h"
#include "topology/text.h"

namespace starling::config {
namespace {

// An integer, which may have an exponent: "1000", "1e3".
std::optional<std::int64_t> parse_integer(std::string_view text) {
  if (const auto value = number_in<std::int64_t>(text)) return value;
  constexpr double kExact = 9007199254740992;  // 2^53: the integers below it are exact
  const auto real = number_in<double>(text);
  if (!real || std::abs(*real) > kExact || *real != std::floor(*real)) return {};
  return static_cast<std::int64_t>(*real);
}

std::optional<std::vector<std::uint32_t>> parse_ids(std::string_view text) {
  std::vector<std::uint32_t> ids;
  while (!text.empty()) {
    const auto comma = std::min(text.find(','), text.size());
    const auto id = number_in<std::uint32_t>(text.substr(0, comma));
    if (!id || comma + 1 == text.size()) return {};
    ids.push_back(*id);
    text.remove_prefix(std::min(comma + 1, text.size()));
  }
  std::sort(ids.begin(), ids.end());
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  return ids;
}

std::string number_text(double value) {
  std::string text;
  append_shortest(text, value + 0.0);  // -0 becomes 0
  return text;
}

std::string range_text(const Option& option) {
  const auto shown = [](double value) { return with_digits(value, 15); };
  const std::string kind = option.type == Option::Type::integer ? "a whole number" : "a number";
  if (option.least == -Option::kUnlimited) return kind;
  if (option.above_least || option.most == Option::kUnlimited)
    return kind + (option.above_least ? " > " : " >= ") + shown(option.least) +
           (option.most == Option::kUnlimited ? "" : " and <= " + shown(option.most));
  return kind + " from " + shown(option.least) + " to " + shown(option.most);
}

template <class Integer>
void bind_integer(Option& option, Integer& member) {
  option.type = Option::Type::integer;
  option.standard = std::to_string(member);
  option.store = [&member](const std::string& text) {
    std::from_chars(text.data(), text.data() + text.size(), member);
  };
}

}  // namespace

void bind_member(Option& option, std::string& member) {
  option.type = Option::Type::text;
  option.standard = member;
  option.store = [&member](const std::string& text) { member = text; };
}

void bind_member(Option& option, Precision& member) {
  option.type = Option::Type::text;
  option.standard = member == Precision::float32 ? "float32" : "float64";
  option.store = [&member](const std::string& text) {
    member = text == "float32" ? Precision::float32 : Precision::float64;
  };
}

void bind_member(Option& option, bool& member) {
  option.type = Option::Type::flag;
  option.standard = member ? "true" : "false";
  option.store = [&member](const std::string& text) { member = text == "true"; };
}

void bind_member(Option& option, std::vector<std::uint32_t>& member) {
  option.type = Option::Type::ids;
  option.store = [&member](const std::string& text) { member = *parse_ids(text); };
}

void bind_member(Option& option, int& member) { bind_integer(option, member); }
void bind_member(Option& option, std::uint32_t& member) { bind_integer(option, member); }
void bind_member(Option& option, std::uint64_t& member) { bind_integer(option, member); }

void bind_member(Option& option, double& member) {
  option.type = Option::Type::real;
  option.standard = number_text(member);
  option.store = [&member](const std::string& text) { member = number_in<double>(text).value(); };
}

void bind_member(Option& option, std::optional<double>& member) {
  option.type = Option::Type::real;
  option.store = [&member](const std::string& text) { member = number_in<double>(text); };
}

std::string expected_values(const Option& option) {
  std::string text;
  if (option.type == Option::Type::ids) {
    text = "node ids, such as 0,6";
  } else if (option.type == Option::Type::flag) {
    text = "true or false";
  } else if (option.type != Option::Type::text) {
    text = range_text(option);
  } else if (option.choices.empty()) {
    text = option.path ? "a path" : option.takes_list ? "text or a list" : "text";
  } else {
    for (const auto word : split_words(option.choices))
      text += (text.empty() ? "" : ", ") + std::string(word);
  }
  return text + (option.several ? ", a list of them" : "") +
         (option.automatic || option.several ? ", or auto" : "");
}

namespace {

bool is_text(const RawEntry& entry) {
  return entry.value.type == RawValue::Type::text || entry.value.type == RawValue::Type::untyped;
}

// "PLACE: KEY = VALUE"
std::string shown(const RawEntry& entry) {
  const std::string value = printable(entry.value.text);
  return printable(entry.place) + ": " + entry.key + " = " +
         (is_text(entry) ? "\"" + value + "\"" : value);
}

[[noreturn]] void refuse(const Option& option, const RawEntry& entry) {
  const std::string& value = entry.value.text;
  const auto names = split_words(option.choices);
  for (const std::string_view name : names) {  // "max:0" has the form of "max:V"
    const auto colon = name.find(':');
    if (colon == std::string_view::npos || !value.starts_with(name.substr(0, colon + 1))) continue;
    if (name.size() == colon + 2)
      throw ConfigError(shown(entry) + ": expected " + std::string(name) + " with a number " +
                        name.back() + " > 0");
  }
  throw ConfigError(shown(entry) + (names.empty() ? "" : did_you_mean(value, names)) +
                    ": expected " + expected_values(option));
}

std::string absolute_path(const std::string& path, const std::string& folder) {
  std::error_code error;
  auto base = std::filesystem::absolute(folder.empty() ? "." : folder, error);
  return (error ? std::filesystem::path(path) : base / path).lexically_normal().string();
}

// "max:16" for the choice "max:V": its canonical text, or nothing.
std::optional<std::string> match(std::string_view choice, const RawEntry& entry) {
  const std::string& value = entry.value.text;
  if (value == choice) return choice.ends_with(":FILE") ? std::nullopt : std::optional(value);
  const auto colon = choice.find(':');
  if (colon == std::string_view::npos || !value.starts_with(choice.substr(0, colon + 1))) return {};
  const std::string prefix = value.substr(0, colon + 1), rest = value.substr(colon + 1);
  const std::string_view placeholder = choice.substr(colon + 1);
  if (placeholder == "FILE")
    return rest.empty() ? std::nullopt : std::optional(prefix + absolute_path(rest, entry.folder));
  if (placeholder.size() != 1) return {};  // "sizes:powerlaw" is a name
  const auto number = number_in<double>(rest);
  if (!number || !std::isfinite(*number) || *number <= 0) return {};
  return prefix + number_text(*number);
}

std::string canonical_text(const Option& option, const RawEntry& entry) {
  const bool listed = entry.value.list && (option.takes_list || option.type == Option::Type::ids);
  const bool literal = option.takes_literal && entry.value.is_plain();
  const std::string& value = listed ? *entry.value.list : entry.value.text;
  if (!(is_text(entry) || listed || literal) || value.find('\0') != std::string::npos)
    refuse(option, entry);
  if (option.path) {
    const bool no_path = value.empty() || value.starts_with("label=");
    return no_path ? value : absolute_path(value, entry.folder);
  }
  if (option.type == Option::Type::ids && !parse_ids(value)) refuse(option, entry);
  if (option.choices.empty()) return value;
  for (const auto choice : split_words(option.choices))
    if (const auto canonical = match(choice, entry)) return *canonical;
  refuse(option, entry);
}

std::string canonical_integer(const Option& option, const RawEntry& entry) {
  const auto type = entry.value.type;
  const bool numeric = type != RawValue::Type::text && type != RawValue::Type::other;
  const auto value = numeric ? parse_integer(entry.value.text) : std::nullopt;
  if (!value || static_cast<double>(*value) < option.least ||
      static_cast<double>(*value) > option.most)
    refuse(option, entry);
  return std::to_string(*value);
}

std::string canonical_real(const Option& option, const RawEntry& entry) {
  if (entry.value.type == RawValue::Type::text || entry.value.type == RawValue::Type::other)
    refuse(option, entry);
  const auto value = number_in<double>(entry.value.text);
  if (!value || !std::isfinite(*value) || *value < option.least || *value > option.most ||
      (option.above_least && *value == option.least))
    refuse(option, entry);
  return number_text(*value);
}

std::string canonical_penalties(const Option& option, const RawEntry& entry) {
  const auto list = PenaltyList::of(entry.value.list.value_or(entry.value.text));
  if (!list || (list->is_single() && entry.value.type == RawValue::Type::text))
    refuse(option, entry);
  if (list->is_auto) return list->values[0] == 1 ? "auto" : "auto:" + number_text(list->values[0]);
  std::string text;
  for (const double value : list->values) text += (text.empty() ? "" : ",") + number_text(value);
  return text;
}

}  // namespace

bool has_several(const Option& option, std::string_view canonical) {
  return option.several && !number_in<double>(canonical);
}

std::string canonical_value(const Option& option, const RawEntry& entry) {
  if (option.automatic && is_text(entry) && entry.value.text == "auto") return "auto";
  switch (option.type) {
    case Option::Type::text:
    case Option::Type::ids:
      return canonical_text(option, entry);
    case Option::Type::integer:
      return canonical_integer(option, entry);
    case Option::Type::real:
      return option.several ? canonical_penalties(option, entry) : canonical_real(option, entry);
    case Option::Type::flag:
      if (entry.value.text != "true" && entry.value.text != "false") refuse(option, entry);
      return entry.value.text;
    case Option::Type::number:
      break;
  }
  // An integer keeps its last digit: a seed may not fit a double.
  if (entry.value.type != RawValue::Type::real && number_in<std::int64_t>(entry.value.text))
    return canonical_integer(option, entry);
  return canonical_real(option, entry);
}

std::string toml_value(const Option& option, std::string_view canonical) {
  const bool text = option.type == Option::Type::text || option.type == Option::Type::ids;
  return text || canonical == "auto" || has_several(option, canonical) ? toml_quoted(canonical)
                                                                       : std::string(canonical);
}

std::string exact_value(const Option& option, const std::string& canonical) {
  const bool real = option.type == Option::Type::real || option.type == Option::Type::number;
  if (!real || canonical == "auto" || has_several(option, canonical) ||
      number_in<std::int64_t>(canonical))
    return canonical;
  return with_digits(number_in<double>(canonical).value_or(0), 17);
}

}  // namespace starling::config
