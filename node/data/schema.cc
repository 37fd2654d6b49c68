#include "node/data/schema.h"

#include <algorithm>
#include <map>

#include "node/cli/error.h"
#include "node/data/classes.h"
#include "node/data/loaders/loaders.h"

namespace starling::data {
namespace {

// "node 1", "nodes 0, 2"; a long list is cut.
std::string nodes_text(const std::vector<std::uint32_t>& nodes) {
  constexpr std::size_t kMost = 5;
  std::string text = nodes.size() == 1 ? "node " : "nodes ";
  for (std::size_t k = 0; k < std::min(nodes.size(), kMost); ++k)
    text += (k ? ", " : "") + std::to_string(nodes[k]);
  return text + (nodes.size() > kMost ? ", ..." : "");
}

// The first column whose name differs between two hosts. The message lists who has which name.
[[noreturn]] void refuse_columns(std::span<const std::uint32_t> nodes,
                                 std::span<const Profile> profiles, std::size_t column) {
  std::map<std::string, std::vector<std::uint32_t>> by_name;
  for (std::size_t k = 0; k < nodes.size(); ++k) {
    const auto& names = profiles[k].columns;
    by_name[column < names.size() ? double_quoted(names[column]) : "missing"].push_back(nodes[k]);
  }
  std::string text;
  for (const auto& [name, holders] : by_name)
    text += (text.empty() ? "" : " and ") + name + " on " + nodes_text(holders);
  auto first = profiles[0].columns;
  bool same_names = true;
  std::sort(first.begin(), first.end());
  for (const Profile& profile : profiles) {
    auto names = profile.columns;
    std::sort(names.begin(), names.end());
    same_names &= names == first;
  }
  if (!same_names)
    throw ConfigError("columns differ: column " + std::to_string(column + 1) + " is " + text);
  throw ConfigError("columns differ in order: column " + std::to_string(column + 1) + " is " +
                    text + "; fix the order with shared.objective.columns = \"" +
                    printable(profiles[0].columns[0]) + ", " + printable(profiles[0].columns[1]) +
                    ", ...\"");
}

void require_equal_columns(std::span<const std::uint32_t> nodes,
                           std::span<const Profile> profiles) {
  for (std::size_t k = 1; k < nodes.size(); ++k) {
    const Profile &first = profiles[0], &other = profiles[k];
    if (first.columns.empty() != other.columns.empty())
      throw ConfigError("columns differ: the file of node " +
                        std::to_string(nodes[first.columns.empty() ? 0 : k]) +
                        " has no column names, that of node " +
                        std::to_string(nodes[first.columns.empty() ? k : 0]) + " has them");
    const auto [a, b] = std::mismatch(first.columns.begin(), first.columns.end(),
                                      other.columns.begin(), other.columns.end());
    if (a != first.columns.end() || b != other.columns.end())
      refuse_columns(nodes, profiles, static_cast<std::size_t>(a - first.columns.begin()));
    if (first.sparse != other.sparse)
      throw ConfigError("formats differ: node " + std::to_string(nodes[first.sparse ? 0 : k]) +
                        " has sparse rows (LIBSVM), node " +
                        std::to_string(nodes[first.sparse ? k : 0]) +
                        " has not; use the same format on all hosts");
    if (first.width != other.width && !first.sparse)
      throw ConfigError("columns differ: " + std::to_string(first.width) + " on node " +
                        std::to_string(nodes[0]) + " and " + std::to_string(other.width) +
                        " on node " + std::to_string(nodes[k]));
  }
}

// The classes of all hosts, in the order of sort_classes().
std::vector<std::string> merge_classes(std::span<const std::uint32_t> nodes,
                                       std::span<const Profile> profiles) {
  const auto kind = [](const Profile& profile) {
    double number = 0;
    return profile.classes.empty() ? 0 : parse_number(profile.classes[0], number) ? 1 : 2;
  };
  std::vector<std::string> all;
  for (std::size_t k = 0; k < nodes.size(); ++k) {
    if (kind(profiles[k]) != kind(profiles[0]))
      throw ConfigError("classes differ in kind: node " + std::to_string(nodes[0]) + " has " +
                        double_quoted(profiles[0].classes) + ", node " + std::to_string(nodes[k]) +
                        " has " + double_quoted(profiles[k].classes));
    all.insert(all.end(), profiles[k].classes.begin(), profiles[k].classes.end());
  }
  sort_classes(all, "the data of " + nodes_text({nodes.begin(), nodes.end()}));
  return all;
}

}  // namespace

Profile profile_of(const Dataset& data) {
  return {data.column_names, data.columns,       !data.dense(),
          data.class_names,  exponents_of(data), data.rows()};
}

Profile merge_profiles(std::span<const std::uint32_t> nodes, std::span<const Profile> profiles) {
  require_equal_columns(nodes, profiles);
  Profile schema = profiles[0];
  schema.classes = merge_classes(nodes, profiles);
  for (const Profile& profile : profiles.subspan(1)) {
    schema.rows += profile.rows;
    schema.width = std::max(schema.width, profile.width);
    schema.exponents.resize(schema.width, 0);
    for (std::size_t j = 0; j < profile.exponents.size(); ++j)
      schema.exponents[j] = std::max(schema.exponents[j], profile.exponents[j]);
  }
  return schema;
}

void conform(Dataset& data, const Profile& schema) {
  if (data.column_names != schema.columns || data.columns > schema.width ||
      (data.dense() && data.columns < schema.width)) {
    for (std::size_t j = 0; j < std::min(data.column_names.size(), schema.columns.size()); ++j)
      if (data.column_names[j] != schema.columns[j])
        throw ConfigError("column " + std::to_string(j + 1) + " is " +
                          double_quoted(data.column_names[j]) + ", but this run uses " +
                          double_quoted(schema.columns[j]));
    throw ConfigError("the file has " + std::to_string(data.columns) +
                      " columns, but this run uses " + std::to_string(schema.width));
  }
  if (schema.classes.empty() != data.class_names.empty())
    throw ConfigError(schema.classes.empty() ? "the file has classes, but this run uses none"
                                             : "the file has no classes, but this run uses some");
  if (!schema.classes.empty())
    set_classes(data, schema.classes, "the classes of this run are fixed");
  data.columns = schema.width;
}

Dataset concatenate(std::span<const Dataset> parts) {
  Dataset all(parts[0].store());
  all.columns = parts[0].columns;
  all.classes = parts[0].classes;
  all.column_names = parts[0].column_names;
  all.label_name = parts[0].label_name;
  all.class_names = parts[0].class_names;
  all.fills_missing = parts[0].fills_missing;
  all.row_begin.push_back(0);
  for (const Dataset& part : parts) {
    all.notes.insert(all.notes.end(), part.notes.begin(), part.notes.end());
    const std::uint64_t before = all.value.size();
    for (std::uint64_t row = 1; row <= part.rows(); ++row)
      all.row_begin.push_back(before + part.row_begin[row]);
    all.value.append(part.value.data(), part.value.size());
    all.column.append(part.column.data(), part.column.size());
    all.label.append(part.label.data(), part.label.size());
  }
  all.seal();
  return all;
}

}  // namespace starling::data
