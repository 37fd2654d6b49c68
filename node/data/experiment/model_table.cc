#include "node/data/experiment/model_table.h"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <set>

#include "consensus/objectives/objective.h"
#include "node/cli/error.h"
#include "node/data/event.h"
#include "node/data/loaders/records.h"

namespace starling::experiment {

namespace {

using Json = nlohmann::json;

// In the order of Variable::Role.
constexpr std::array<std::string_view, 6> kRoles = {"number", "category", "site",
                                                    "offset", "exposure", "weight"};

void require_table(bool met) {
  if (!met) throw RunError("the metadata \"table\" of the model are damaged");
}

std::uint64_t whole_number(const Json& value) {
  require_table(value.is_number_unsigned());
  return value.get<std::uint64_t>();
}

TableForm form_of(const Json& json) {
  TableForm form;
  json.at("named").get_to(form.named);
  json.at("header").get_to(form.header);
  json.at("decimal_comma").get_to(form.decimal_comma);
  form.fields = whole_number(json.at("fields"));
  form.label_field = whole_number(json.at("label_field"));
  require_table(form.label_field < form.fields);
  std::set<std::string> names;
  std::set<std::uint64_t> fields{form.label_field};
  for (const Json& entry : json.at("variables")) {
    const auto* const role = std::ranges::find(kRoles, entry.at("role").get<std::string>());
    require_table(role != kRoles.end());
    const Variable variable{entry.at("name"), static_cast<Variable::Role>(role - kRoles.begin()),
                            whole_number(entry.at("field")),
                            entry.value("levels", std::vector<std::string>())};
    require_table(variable.has_levels() != variable.levels.empty() &&
                  names.insert(variable.name).second);
    require_table(variable.role == Variable::Role::site ||
                  (variable.field < form.fields && fields.insert(variable.field).second));
    require_table(form.variables.empty() || form.variables.back().is_term() ||
                  variable.role == Variable::Role::weight);
    form.variables.push_back(variable);
  }
  return form;
}

void read_row_fields(const Model& model, TableOptions& options) {
  const Json settings = Json::parse(model.settings);
  options.trials = settings.value("trials", "");
  options.survival = model.objective == "cox";
  if (!options.survival) return;
  options.event = settings.value("event", "");
  options.time = settings.value("time", "");
  options.entry = settings.value("entry", "");
  options.strata = split_names("strata", settings.value("strata", ""));
}

}  // namespace

void store_table(Model& model, const TableForm& form, const TableOptions& options) {
  Json json;
  if (const auto threshold = Threshold::of(options)) json["threshold"] = threshold->event();
  if (!options.missing_codes.empty()) json["missing_codes"] = options.missing_codes;
  if (form.from_zero) json["from_zero"] = true;
  model.needs_table = !json.is_null() || !form.only_numbers();
  if (form.is_matrix) json["is_matrix"] = true;
  std::uint64_t fields = std::max(form.fields, form.label_field + 1);
  for (const Variable& variable : form.variables) {
    Json entry{{"name", variable.name},
               {"role", kRoles[static_cast<std::size_t>(variable.role)]},
               {"field", variable.field}};
    if (variable.has_levels()) entry["levels"] = variable.levels;
    json["variables"].push_back(std::move(entry));
    fields = std::max(fields, variable.field + 1);
  }
  if (!form.variables.empty())
    json.update({{"named", form.named},
                 {"header", form.header},
                 {"decimal_comma", form.decimal_comma},
                 {"fields", fields},
                 {"label_field", form.label_field}});
  if (!json.is_null()) model.table = json.dump(-1, ' ', false, Json::error_handler_t::replace);
}

TrainedTable trained_table(const Model& model) {
  TrainedTable table;
  Dataset& data = table.data;
  data.columns = model.inputs;
  data.column_names = model.columns;
  data.classes = model.classes.size();
  data.class_names = model.classes;
  data.label_name = model.label;
  if (model.missing == "drop") table.options.missing = "drop";
  if (const ModelTensor* const fill = model.find("training.fill")) {
    data.fill = fill->values;
    table.options.missing = "mean";
  }
  const ObjectiveEntry* const objective = find_objective(model.objective);
  table.options.counts = objective && objective->counts;
  try {
    read_row_fields(model, table.options);
    if (model.table.empty() && !model.needs_table) return table;
    const Json json = Json::parse(model.table);
    table.options.event = json.value("threshold", table.options.event);
    table.options.missing_codes = json.value("missing_codes", std::vector<std::string>());
    data.form.from_zero = json.value("from_zero", false);
    data.form.is_matrix = json.value("is_matrix", false);
    if (!json.contains("variables")) return table;
    data.form = form_of(json);
  } catch (const Json::exception&) {
    require_table(false);
  }
  require_table(data.form.term_names().size() == model.inputs);
  return table;
}

}  // namespace starling::experiment
