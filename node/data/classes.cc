#include "node/data/classes.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <map>

#include "node/cli/error.h"
#include "node/data/loaders/records.h"
#include "topology/text.h"

namespace starling::data {
namespace {

constexpr std::size_t kManyClasses = 50, kFewRows = 4;

bool is_number(std::string_view name) {
  double number = 0;
  return parse_number(name, number);
}

// In ascending order. Removes duplicates each time the list has doubled, so that memory depends on
// the number of classes.
std::vector<double> distinct_labels(const Array<double>& labels) {
  std::vector<double> distinct;
  const auto remove_duplicates = [&] {
    std::sort(distinct.begin(), distinct.end());
    distinct.erase(std::unique(distinct.begin(), distinct.end()), distinct.end());
  };
  std::size_t full = kMaxClasses;
  for (const double label : labels) {
    if (distinct.size() == full) {
      remove_duplicates();
      full = std::max(full, 2 * distinct.size());
    }
    distinct.push_back(label);
  }
  remove_duplicates();
  return distinct;
}

}  // namespace

std::string folded(std::string_view name) {
  constexpr std::string_view kNoBreakSpace = "\u00A0";
  std::string small = lower_case(name), result;
  for (auto at = small.find(kNoBreakSpace); at != small.npos; at = small.find(kNoBreakSpace, at))
    small.replace(at, kNoBreakSpace.size(), kNoBreakSpace.size(), ' ');
  for (std::string_view rest = small, word; !(word = next_word(rest, " \t")).empty();)
    result.append(result.empty() ? "" : " ").append(word);
  return result;
}

std::optional<std::size_t> find_name(const std::vector<std::string>& names, std::string_view name) {
  auto found = std::ranges::find(names, name);
  if (found == names.end()) found = std::ranges::find(names, folded(name), folded);
  if (found == names.end()) return {};
  return static_cast<std::size_t>(found - names.begin());
}

NameIndex::NameIndex(const std::vector<std::string>& names) {
  for (std::size_t k = 0; k < names.size(); ++k) exact_.emplace(names[k], k);
}

std::optional<std::size_t> NameIndex::find(const std::string& name) {
  if (const auto found = exact_.find(name); found != exact_.end()) return found->second;
  if (folded_.empty())
    for (const auto& [known, place] : exact_) folded_.emplace(folded(known), place);
  const auto found = folded_.find(folded(name));
  return found == folded_.end() ? std::nullopt : std::optional(found->second);
}

std::vector<std::size_t> places_of_names(const std::vector<std::string>& names,
                                         const std::vector<std::string>& among) {
  std::vector<std::size_t> places(names.size(), kNowhere);
  std::map<std::string_view, std::size_t> exact;
  for (std::size_t j = 0; j < among.size(); ++j) exact.emplace(among[j], j);
  for (std::size_t j = 0; j < names.size(); ++j)
    if (const auto found = exact.extract(names[j])) places[j] = found.mapped();
  std::map<std::string, std::size_t> similar;
  for (const auto& [name, place] : exact) similar.emplace(folded(name), place);
  for (std::size_t j = 0; j < names.size(); ++j)
    if (places[j] == kNowhere)
      if (const auto found = similar.extract(folded(names[j]))) places[j] = found.mapped();
  return places;
}

std::string class_name(double number) {
  const double size = std::abs(number);
  std::array<char, 64> buffer;
  const auto format = size == 0 || (size > 1e-5 && size < 1e15) ? std::chars_format::fixed
                                                                : std::chars_format::general;
  const auto end =
      std::to_chars(buffer.data(), buffer.data() + buffer.size(), number + 0.0, format).ptr;
  return {buffer.data(), end};
}

// Two long numbers can have the same double, but an identifier is a text.
std::string class_name(std::string_view label, bool decimal_comma) {
  constexpr double kExact = 9007199254740992;  // 2^53
  double number = 0;
  if (parse_decimal(label, decimal_comma, number) && std::abs(number) < kExact)
    return class_name(number);
  return to_utf8(label);
}

void sort_classes(std::vector<std::string>& names, std::string_view place, std::string_view what) {
  std::sort(names.begin(), names.end());
  if (std::all_of(names.begin(), names.end(), is_number)) {
    const auto value = [](const std::string& name) {
      double number = 0;
      parse_number(name, number);
      return number;
    };
    std::stable_sort(names.begin(), names.end(),
                     [&](const auto& a, const auto& b) { return value(a) < value(b); });
  }
  names.erase(std::unique(names.begin(), names.end()), names.end());
  std::map<std::string, std::string> seen;
  for (const std::string& name : names) {
    const auto [other, added] = seen.emplace(folded(name), name);
    if (!added && composed(name) != composed(other->second))  // else see refuse_similar_names()
      throw ConfigError(std::string(place) + ": the " + std::string(what) + " " +
                        double_quoted(other->second) + " and " + double_quoted(name) +
                        " differ only in case or blanks: write them alike");
  }
}

void set_classes(Dataset& data, const std::vector<std::string>& names, std::string_view place) {
  std::map<std::string_view, std::size_t> positions;
  for (std::size_t k = 0; k < names.size(); ++k) positions.emplace(names[k], k);
  std::vector<double> position;
  for (const std::string& name : data.class_names) {
    const auto found = positions.find(name);
    if (found == positions.end())
      throw ConfigError(std::string(place) + ": unknown class " + double_quoted(name) +
                        ": expected one of " + double_quoted(names));
    position.push_back(static_cast<double>(found->second));
  }
  if (names != data.class_names)  // shares of trials are no positions
    for (double& label : data.label.writable()) label = position[static_cast<std::size_t>(label)];
  data.class_names = names;
  data.classes = names.size();
}

void number_classes(Dataset& data, std::string_view place) {
  const std::vector<double> distinct = distinct_labels(data.label);
  if (distinct.size() > kMaxClasses)
    throw ConfigError(std::string(place) + ": " + std::to_string(distinct.size()) +
                      " classes: expected at most " + std::to_string(kMaxClasses));
  for (double& label : data.label.writable())
    label = static_cast<double>(std::lower_bound(distinct.begin(), distinct.end(), label) -
                                distinct.begin());
  data.class_names.clear();
  for (const double label : distinct) data.class_names.push_back(class_name(label));
  data.classes = distinct.size();
}

void refuse_targets(const std::vector<std::string>& names, std::uint64_t rows,
                    std::string_view place) {
  constexpr std::string_view kRemedy =
      ": for a regression, set kind = \"least_squares\"; otherwise list all classes in `classes`, "
      "or set a threshold with `event`";
  const auto fraction = std::find_if(names.begin(), names.end(), [](const std::string& name) {
    double number = 0;
    return parse_number(name, number) && number != std::floor(number);
  });
  if (fraction != names.end() && std::all_of(names.begin(), names.end(), is_number))
    throw ConfigError(std::string(place) + ": label " + *fraction + " is not a class" +
                      std::string(kRemedy));
  if (names.size() > kManyClasses && rows / kFewRows < names.size())
    throw ConfigError(std::string(place) + ": " + std::to_string(names.size()) +
                      " different labels in " + std::to_string(rows) + " rows are not classes" +
                      std::string(kRemedy));
}

}  // namespace starling::data
