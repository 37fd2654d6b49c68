#include "node/data/loaders/trained_layout.h"

#include <algorithm>
#include <set>

#include "node/cli/error.h"
#include "node/data/classes.h"

namespace starling::data {

namespace {

struct Placement {
  std::vector<std::uint64_t> fields;
  std::optional<std::size_t> label;
};

std::vector<std::uint64_t> fields_of(const TableForm& form) {
  std::vector<std::uint64_t> fields;
  for (const Variable& variable : form.variables)
    if (variable.role != Variable::Role::site) fields.push_back(variable.field);
  return fields;
}

// label  the field that the user has named
Placement place_by_count(const TableForm& form, std::uint64_t count,
                         std::optional<std::size_t> label, const std::string& file) {
  Placement trained{fields_of(form), label.value_or(form.label_field)};
  const std::uint64_t needed = trained.fields.size();
  if (count == form.fields && std::ranges::count(trained.fields, *trained.label) == 0)
    return trained;
  Placement bare{{}, count > needed ? std::optional(label.value_or(needed)) : std::nullopt};
  for (std::uint64_t field = 0; field < count; ++field)
    if (field != bare.label) bare.fields.push_back(field);
  const bool fits = bare.fields.size() == needed;
  if (count + 1 == form.fields) {
    trained.label.reset();
    for (std::uint64_t& field : trained.fields) field -= field > form.label_field;
    if (!fits || !bare.label) return trained;
    if (label) return bare;
    if (bare.fields == trained.fields) return trained;
  } else if (fits) {
    return bare;
  }
  throw ConfigError(
      file + ": has " + counted(count, "column") +
      (fits ? ", so it is unclear whether the label or an unused column is missing" : "") +
      ": expected the " + std::to_string(form.fields) +
      " of the training data, in which the label may be empty, or only the " +
      std::to_string(needed) + " of the model");
}

void match_names(TableLayout& layout, const std::string& file) {
  std::set<std::uint64_t> taken;
  for (Variable& variable : layout.form.variables) {
    if (variable.role == Variable::Role::site) continue;
    const auto found =
        find_name(layout.names, variable.name) ? layout.find(variable.name, file) : std::nullopt;
    if (!found || !taken.insert(*found).second)
      throw ConfigError(file + ": has no column " + double_quoted(variable.name) +
                        ", but the training data have; the columns are " +
                        double_quoted(layout.names));
    variable.field = *found;
  }
}

}  // namespace

TableForm form_to_apply(const Dataset& trained) {
  TableForm form = trained.form;
  std::erase_if(form.variables, [](const Variable& v) { return v.role == Variable::Role::weight; });
  if (!form.variables.empty()) return form;
  form.named = form.header = !trained.column_names.empty();
  form.label_field = trained.columns - trained.intercept;
  form.fields = form.label_field + 1;
  for (std::uint64_t j = 0; j < form.label_field; ++j)
    form.variables.push_back(
        {form.named ? trained.column_names[j] : std::to_string(j + 1), Variable::Role::number, j});
  return form;
}

std::optional<bool> header_by_training(const Record& first, const Dataset& trained) {
  const TableForm form = form_to_apply(trained);
  std::set<std::string> texts;
  for (const std::string& field : first) texts.insert(folded(to_utf8(field)));
  const auto present = [&](const std::string& text) {
    return !text.empty() && texts.contains(folded(text));
  };
  bool names = form.named, level = false;
  for (const Variable& variable : form.variables) {
    if (variable.role == Variable::Role::site) continue;
    names = names && present(variable.name);
    level = level || (std::ranges::any_of(variable.levels, present) &&
                      !(form.named && present(variable.name)));
  }
  if (names) return true;
  const bool values =
      std::ranges::all_of(first, [](const std::string& field) { return is_value(field, true); });
  if (level || (values && !trained.form.variables.empty() && !form.header)) return false;
  return {};
}

void match_training(TableLayout& layout, const Dataset& trained, const TableOptions& options,
                    const std::string& file) {
  const TableForm form = form_to_apply(trained);
  const bool by_name = form.named && layout.form.header;
  layout.form.named = form.named;
  layout.form.variables = form.variables;
  if (!options.site.empty() && find_name(layout.names, "site"))
    layout.notes.push_back("all rows count as site " + double_quoted(options.site) +
                           "; the column \"site\" is not read");
  for (Variable& variable : layout.form.variables) {
    if (variable.role != Variable::Role::site || !options.site.empty()) continue;
    if (!by_name || !find_name(layout.names, variable.name))
      throw ConfigError(file +
                        ": the model has an effect for each site: add a column \"site\", or give "
                        "--site with one of " +
                        double_quoted(variable.levels));
    variable.role = Variable::Role::category;
  }
  layout.label = layout.find(options.label, file);
  if (by_name) {
    if (options.label.empty() || options.label == std::to_string(form.label_field + 1))
      if (const auto named = find_name(layout.names, trained.label_name);
          named && !trained.label_name.empty())
        layout.label = named;
    return match_names(layout, file);
  }
  const bool empty_label = layout.width == form.fields && form.label_field + 1 == form.fields;
  const std::uint64_t count = empty_label ? layout.width : layout.form.fields;
  // pandas and R write row names. They are no column of the model, unless the training had them.
  const bool had_index =
      count == form.fields && form.label_field > 0 && std::ranges::count(fields_of(form), 0) == 0;
  const std::size_t skipped =
      layout.form.header && layout.names[0].empty() && !had_index && layout.label != 0u ? 1 : 0;
  if (layout.label && options.label != std::to_string(form.label_field + 1))
    *layout.label -= skipped;
  const Placement placement = place_by_count(form, count - skipped, layout.label, file);
  layout.label = placement.label;
  if (layout.label) *layout.label += skipped;
  std::size_t next = 0;
  for (Variable& variable : layout.form.variables)
    if (variable.role != Variable::Role::site) variable.field = placement.fields[next++] + skipped;
}

}  // namespace starling::data
