#include "node/data/doubts.h"

#include <algorithm>
#include <array>
#include <vector>

#include "node/cli/error.h"
#include "node/data/classes.h"
#include "node/data/loaders/records.h"
#include "topology/text.h"

namespace starling::data {

namespace {

// docs/reference/data.md explains them, and studies.md those about sites.
constexpr auto kDoubtNames = std::to_array<std::string_view>(
    {"censored_values", "column_order", "dates", "first_index", "first_line", "later_hosts",
     "new_levels", "nines", "partitions", "repeated_persons", "row_numbers", "same_rows",
     "similar_levels", "sites_differ", "thousands", "totals"});

}  // namespace

bool Doubt::is_accepted(std::span<const std::string> accept) const {
  return std::ranges::any_of(accept, [&](const std::string& given) {
    const auto [left, right] = split_assignment(given);
    return left.empty() ? right == name : left == name && folded(right) == folded(column);
  });
}

std::string Doubt::entry() const {
  return std::string(name) + (column.empty() ? "" : "=" + column);
}

std::string Doubt::advice(std::span<const std::string> accept) const {
  return "set " + longer_list("accept", accept, std::array{entry()});
}

std::string Doubt::advice_for_new_rows(std::span<const std::string> accept) const {
  std::string list;
  for (const std::string& given : accept) list += given + ",";
  return "give --accept " + toml_quoted(list + entry()) + ", or in a run " + advice(accept);
}

void require_known_doubts(std::string_view key, std::span<const std::string> accept) {
  for (const std::string& given : accept) {
    const auto [left, right] = split_assignment(given);
    const std::string& name = left.empty() ? right : left;
    if (!std::ranges::contains(kDoubtNames, name))
      throw ConfigError(std::string(key) + ": " + double_quoted(name) +
                        is_unknown(name, kDoubtNames));
  }
}

std::string longer_list(std::string_view key, std::span<const std::string> present,
                        std::span<const std::string> added) {
  std::vector<std::string> all(present.begin(), present.end());
  all.append_range(added);
  std::string list;
  for (const std::string& name : all) list += (list.empty() ? "" : ", ") + toml_quoted(name);
  const bool is_one_name = all.size() == 1 && !all[0].contains(',');
  return std::string(key) + " = " + (is_one_name ? list : "[" + list + "]");
}

bool is_all_nines(double value) {
  constexpr double kNine = 9;
  constexpr int kDigits = 15;
  return (value > kNine || value <= -kNine) &&
         with_digits(value, kDigits).find_first_not_of("-9.") == std::string::npos;
}

bool is_warning(std::string_view note) {
  const std::size_t open = note.rfind(" [");
  return open != std::string_view::npos && note.ends_with(']') &&
         note.find_first_not_of("abcdefghijklmnopqrstuvwxyz_", open + 2) == note.size() - 1;
}

}  // namespace starling::data
