#include "node/data/schema.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <set>
#include <utility>

#include "node/cli/error.h"
#include "node/data/categories.h"
#include "node/data/classes.h"
#include "node/data/event.h"
#include "node/data/loaders/loaders.h"
#include "node/data/similar_names.h"

namespace starling::data {
namespace {

constexpr const char* kSameFirstIndex =
    "; write all LIBSVM files with zero_based=False, or all with a comment, which states the index";

// "node 1", "nodes 0, 2"; a long list is cut.
std::string nodes_text(const std::vector<std::uint32_t>& nodes) {
  constexpr std::size_t kMost = 5;
  std::string text = nodes.size() == 1 ? "node " : "nodes ";
  for (std::size_t k = 0; k < std::min(nodes.size(), kMost); ++k)
    text += (k ? ", " : "") + std::to_string(nodes[k]);
  return text + (nodes.size() > kMost ? ", ..." : "");
}

// Throws unless `describe` returns the same for all hosts. The message lists who has what.
template <class Describe>
void require_same(std::span<const std::uint32_t> nodes, std::span<const Profile> profiles,
                  const std::string& subject, const std::string& remedy, Describe describe) {
  std::map<std::string, std::vector<std::uint32_t>> holders;
  for (std::size_t k = 0; k < nodes.size(); ++k) holders[describe(profiles[k])].push_back(nodes[k]);
  if (holders.size() == 1) return;
  std::string text;
  for (const auto& [what, who] : holders)
    text += (text.empty() ? "" : " and ") + what + " on " + nodes_text(who);
  throw ConfigError(subject + " is " + text + remedy);
}

// For each column of `from`, its place in `to`.
std::vector<std::size_t> places_in(const Profile& to, const Profile& from) {
  if (!from.columns.empty()) return places_of_names(from.columns, to.columns);
  std::vector<std::size_t> places(from.width);
  std::iota(places.begin(), places.end(), std::size_t{0});
  return places;
}

// The first named column that the other host lacks.
std::optional<std::size_t> extra_column(const Profile& profile, const Profile& other) {
  if (profile.columns.empty()) return {};
  const auto places = places_in(other, profile);
  const auto found = std::ranges::find(places, kNowhere);
  if (found == places.end()) return {};
  return static_cast<std::size_t>(found - places.begin());
}

// A host without this column probably has it under a name that `owner` lacks.
[[noreturn]] void refuse_column(std::span<const std::uint32_t> nodes,
                                std::span<const Profile> profiles, const Profile& owner,
                                std::size_t column) {
  const std::string& name = owner.columns[column];
  const std::string subject = "columns differ: column " + std::to_string(column + 1);
  const std::string remedy = "; give it one name, or leave it out with shared.objective.ignore";
  require_same(nodes, profiles, subject, remedy, [&](const Profile& profile) -> std::string {
    if (find_name(profile.columns, name)) return double_quoted(name);
    const auto instead = extra_column(profile, owner);
    return instead ? double_quoted(profile.columns[*instead]) : "missing";
  });
  throw ConfigError(subject + " is " + double_quoted(name) + " on some hosts only" + remedy);
}

std::set<std::string> categories_of(const Profile& profile) {
  std::set<std::string> names;
  for (const auto& [j, levels] : profile.levels)
    names.insert(profile.columns.empty() ? std::to_string(j + 1) : folded(profile.columns[j]));
  return names;
}

// The variables of a host in the order of the description, with its levels.
std::vector<Variable> variables_of(const Profile& schema, const TableForm& form) {
  std::vector<Variable> variables = form.variables;
  const std::vector<std::size_t> places = places_of_names(schema.columns, names_in(form.variables));
  for (std::size_t j = 0; j < variables.size(); ++j) {
    if (form.named) {
      variables[j] = form.variables.at(places.at(j));
      variables[j].name = schema.columns[j];
    }
    if (!form.variables[j].is_term() && variables[j].role != form.variables[j].role)
      throw ConfigError("the hosts use different columns as offset or weight; choose them by name");
    if (variables[j].has_levels()) variables[j].levels = schema.levels.at(j);
  }
  return variables;
}

Profile heading_of(const Dataset& data) {
  Profile profile;
  profile.columns = data.column_names;
  profile.width = data.columns;
  profile.sparse = !data.dense();
  profile.from_zero = data.form.from_zero;
  profile.open_index = data.form.open_index;
  profile.is_matrix = data.form.is_matrix && profile.sparse;
  profile.label = label_of(data);
  for (std::size_t j = 0; j < data.form.variables.size(); ++j)
    if (data.form.variables[j].has_levels()) profile.levels[j] = {};
  return profile;
}

// Only LIBSVM may lack the last columns.
bool need_equal_widths(const Profile& a, const Profile& b) {
  return !a.sparse || (a.is_matrix && b.is_matrix);
}

// An index 0 in the parts of another host shows that these rows count from 0, too.
void count_from_zero(Dataset& data, std::uint64_t width) {
  for (std::uint32_t& column : data.column.writable())
    if (++column >= width)
      throw ConfigError("the indices of the parts count from 0 and reach " +
                        std::to_string(column) + ", but this run uses " + counted(width, "column"));
  data.column.seal();
  data.form.from_zero = true;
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
    if (const auto j = extra_column(first, other)) refuse_column(nodes, profiles, first, *j);
    if (const auto j = extra_column(other, first)) refuse_column(nodes, profiles, other, *j);
    if (first.sparse != other.sparse)
      throw ConfigError("formats differ: node " + std::to_string(nodes[first.sparse ? 0 : k]) +
                        " has sparse rows (LIBSVM), node " +
                        std::to_string(nodes[first.sparse ? k : 0]) +
                        " has not; use the same format on all hosts");
    if (first.width != other.width && need_equal_widths(first, other))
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

Profile Profile::heading() const {
  Profile bare{columns, width, sparse, {}, 0, label, levels, from_zero, open_index, is_matrix};
  for (auto& [j, names] : bare.levels) names.clear();
  return bare;
}

Profile profile_of(const Dataset& data) {
  Profile profile = heading_of(data);
  profile.classes = data.class_names;
  profile.rows = data.rows();
  for (auto& [j, levels] : profile.levels) {
    levels = data.form.variables[j].levels;
    std::ranges::sort(levels);  // the order in the file would reveal its first row
  }
  return profile;
}

void require_equal_headings(std::span<const std::uint32_t> nodes,
                            std::span<const Profile> profiles) {
  const auto comparable = [&](const Profile& p) {
    return !p.label.empty() && p.columns.empty() == profiles[0].columns.empty();
  };
  const auto same_label = [&](const Profile& p) {
    return folded(p.label) == folded(profiles[0].label);
  };
  if (std::ranges::all_of(profiles, comparable) && !std::ranges::all_of(profiles, same_label))
    require_same(nodes, profiles, "labels differ: the label",
                 "; give it the same name and meaning in all files, and set shared.objective.label",
                 [](const Profile& p) { return double_quoted(p.label); });
  require_equal_columns(nodes, profiles);
  const bool any_zero = std::ranges::any_of(profiles, &Profile::from_zero);
  if (std::ranges::all_of(profiles, &Profile::sparse))
    require_same(
        nodes, profiles, "columns differ: the first index", kSameFirstIndex,
        [&](const Profile& p) { return p.from_zero || (p.open_index && any_zero) ? "0" : "1"; });
  std::set<std::string> categories;
  for (const Profile& profile : profiles) categories.merge(categories_of(profile));
  if (std::ranges::all_of(profiles,
                          [&](const Profile& p) { return categories_of(p) == categories; }))
    return;
  for (const std::string& name : categories)
    require_same(nodes, profiles, "columns differ: column " + double_quoted(name),
                 "; write it alike in all files, or list it in shared.objective.categorical",
                 [&](const Profile& p) {
                   return categories_of(p).contains(name) ? "text" : "numeric or empty";
                 });
}

void require_heading_of_run(const Profile& own, const Profile& schema) {
  if (folded(own.label) != folded(schema.label) && !own.label.empty() && !schema.label.empty())
    throw ConfigError("the label is " + double_quoted(own.label) + ", but this run uses " +
                      double_quoted(schema.label));
  if (own.sparse && schema.sparse && own.from_zero != schema.from_zero && !own.open_index)
    throw ConfigError(std::string("the file and this run differ in their first index") +
                      kSameFirstIndex);
  const auto extra = extra_column(own, schema), lacking = extra_column(schema, own);
  if (extra)
    throw ConfigError("column " + std::to_string(*extra + 1) + " is " +
                      double_quoted(own.columns[*extra]) + ", but this run uses " +
                      (lacking ? double_quoted(schema.columns[*lacking]) : "no such column"));
  if (lacking)
    throw ConfigError("the file lacks column " + double_quoted(schema.columns[*lacking]) +
                      " of this run");
  if (own.width > schema.width || (own.width < schema.width && need_equal_widths(own, schema)))
    throw ConfigError("the file has " + std::to_string(own.width) + " columns, but this run uses " +
                      std::to_string(schema.width));
  std::vector<std::string> differing;
  std::ranges::set_symmetric_difference(categories_of(own), categories_of(schema),
                                        std::back_inserter(differing));
  if (!differing.empty())
    throw ConfigError("column " + double_quoted(differing[0]) +
                      " has text either in the file or in this run, but not in both");
}

Profile merge_profiles(std::span<const std::uint32_t> nodes, std::span<const Profile> profiles,
                       const TableForm& form, const TableOptions& options) {
  require_equal_headings(nodes, profiles);
  Profile schema = profiles[0];
  schema.classes = merge_classes(nodes, profiles);
  // A threshold would hide this, and count all rows of one site as events.
  if (options.two_classes && schema.classes.size() > 2 &&
      std::ranges::all_of(profiles, [](const Profile& p) { return p.classes.size() <= 2; }))
    require_same(nodes, profiles, "codes differ: the label " + double_quoted(schema.label),
                 "; write the two classes alike in all files",
                 [](const Profile& p) { return double_quoted(p.classes); });
  if (options.classes.empty())
    refuse_similar_names(schema.classes, schema.label, "the label " + double_quoted(schema.label),
                         options);
  put_event_last(schema.classes, options);
  for (const Profile& profile : profiles.subspan(1)) {
    schema.rows += profile.rows;
    schema.width = std::max(schema.width, profile.width);
    if (profile.levels.empty()) continue;
    const auto places = places_in(schema, profile);
    for (const auto& [j, levels] : profile.levels)
      std::ranges::copy(levels, std::back_inserter(schema.levels.at(places[j])));
  }
  schema.from_zero = std::ranges::any_of(profiles, &Profile::from_zero);
  schema.open_index = false;
  for (const Profile& profile : profiles)
    if (schema.from_zero && profile.open_index && options.features == 0)
      schema.width = std::max(schema.width, profile.width + 1);
  TableForm all = form;
  all.variables = variables_of(schema, form);
  settle_levels(all, options, "the data of " + nodes_text({nodes.begin(), nodes.end()}));
  for (auto& [j, levels] : schema.levels) levels = all.variables.at(j).levels;
  return schema;
}

std::vector<std::string> levels_at(const Profile& site, const Profile& schema, std::size_t column) {
  const auto found = site.levels.find(places_in(site, schema).at(column));
  return found == site.levels.end() ? std::vector<std::string>() : found->second;
}

std::uint64_t encoded_columns(const Profile& schema) {
  std::uint64_t columns = schema.width;
  for (const auto& [j, levels] : schema.levels) columns = columns + levels.size() - 2;
  return columns;
}

void conform(Dataset& data, const Profile& schema) {
  require_heading_of_run(heading_of(data), schema);
  if (schema.classes.empty() != data.class_names.empty())
    throw ConfigError(schema.classes.empty() ? "the file has classes, but this run uses none"
                                             : "the file has no classes, but this run uses some");
  if (!schema.classes.empty())
    set_classes(data, schema.classes, "the classes of this run are fixed");
  if (!data.label_name.empty() && !schema.label.empty()) data.label_name = schema.label;
  if (std::exchange(data.form.open_index, false) && schema.from_zero)
    count_from_zero(data, schema.width);
  data.columns = schema.width;
  encode_categories(data, variables_of(schema, data.form));
}

Dataset concatenate(std::span<const Dataset> parts) {
  Dataset all(parts[0].store());
  all.columns = parts[0].columns;
  all.classes = parts[0].classes;
  all.column_names = parts[0].column_names;
  all.form = parts[0].form;
  all.label_name = parts[0].label_name;
  all.label_kind = parts[0].label_kind;
  all.class_names = parts[0].class_names;
  all.fills_missing = parts[0].fills_missing;
  all.has_own_weights = parts[0].has_own_weights;
  all.class_weights = parts[0].class_weights;
  all.row_begin.push_back(0);
  const bool is_narrow =
      std::ranges::none_of(parts, [](const Dataset& part) { return part.narrow.empty(); });
  for (Dataset part : parts) {  // the copy shares its rows
    if (!is_narrow) part.widen();
    all.notes.insert(all.notes.end(), part.notes.begin(), part.notes.end());
    const std::uint64_t before = all.row_begin.back();
    for (std::uint64_t row = 1; row <= part.rows(); ++row)
      all.row_begin.push_back(before + part.row_begin[row]);
    all.value.append(part.value.data(), part.value.size());
    all.narrow.append(part.narrow.data(), part.narrow.size());
    all.column.append(part.column.data(), part.column.size());
    all.label.append(part.label.data(), part.label.size());
    for (const auto term : Dataset::kRowTerms)
      (all.*term).append((part.*term).data(), (part.*term).size());
  }
  all.seal();
  return all;
}

}  // namespace starling::data
