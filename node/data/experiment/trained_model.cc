#include "node/data/experiment/trained_model.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <unordered_map>

#include "node/cli/error.h"
#include "node/data/experiment/model_table.h"
#include "node/studies/experiment/concealed_fit.h"
#include "node/studies/experiment/inference.h"

namespace starling::experiment {
namespace {

using Json = nlohmann::json;

bool linear(const std::string& objective) { return find_objective(objective)->loss_curvature > 0; }

std::string shape_text(const std::vector<std::uint64_t>& shape) { return Json(shape).dump(); }

// The own keys of an objective among all keys of [shared.objective].
std::string own_settings(const ObjectiveEntry& objective, const std::string& config) {
  const Json all = Json::parse(config);
  const std::string own = " " + std::string(objective.keys) + " " + std::string(objective.words);
  Json settings = Json::object();
  for (const auto& [key, value] : all.items())
    if ((own + " ").find(" " + key + " ") != own.npos) settings[key] = value;
  return settings.dump();
}

std::uint64_t inputs_of(const Dataset& data) { return data.columns - (data.intercept ? 1 : 0); }

// The scores of softmax do not change if all intercepts change by the same number.
//
// fresh  whether a class is new: its intercept becomes 0, the mean of the others
void subtract_mean(std::vector<double>& intercepts, const std::vector<bool>& fresh) {
  double sum = 0, count = 0;
  for (std::size_t c = 0; c < intercepts.size(); ++c) {
    if (fresh[c]) continue;
    sum += intercepts[c];
    ++count;
  }
  for (std::size_t c = 0; c < intercepts.size(); ++c)
    intercepts[c] = fresh[c] ? 0 : intercepts[c] - sum / count;
}

// The coefficients or layers in x.
void add_parameters(Model& model, const Config& config, const Experiment& experiment,
                    const LocalObjective& local, const std::vector<double>& x) {
  const Dataset& data = experiment.data;
  const std::string full = with_statistics_in_x(model.settings);
  const std::vector<double> longer = full == model.settings
                                         ? std::vector<double>()
                                         : with_own_statistics(config.shared.objective, local, x);
  const std::vector<double>& all = longer.empty() ? x : longer;
  for (const TensorInX& place :
       tensors_in_x(model.objective, full, model.inputs, data.classes, all.size()))
    model.tensors.push_back(read_tensor(place, all));
  if (model.tensors.empty() || !linear(model.objective)) return;

  const std::uint64_t outputs = model.objective == "softmax" ? data.classes : 1;
  if (model.tensors.size() == 1)
    model.tensors.push_back({"intercept", {outputs}, std::vector<double>(outputs, 0.0)});
  change_scaling(model.tensors[0], model.tensors[1], {data.mean, data.deviation}, {});
  if (model.objective == "softmax")
    subtract_mean(model.tensors[1].values, std::vector<bool>(outputs, false));
  if (experiment.objective->survival) model.tensors[1].values = {0};
}

}  // namespace

// Batch normalization with normalization = "local" keeps no statistics in x. The same network with
// "gossip" has statistics r in x, and its gradient along r is r - (mean, variance of the node).
std::vector<double> with_own_statistics(const ObjectiveSettings& settings,
                                        const LocalObjective& local, std::vector<double> x) {
  const std::string config = with_statistics_in_x(settings.config);
  starling_objective_request request{};
  request.abi = STARLING_OBJECTIVE_ABI;
  request.nodes = 1;
  request.precision = STARLING_FLOAT64;
  request.config = config.c_str();
  request.data = &local.view;
  Objective objective(*find_objective(settings.kind)->vtable, request);
  const std::size_t parameters = x.size();
  x.resize(objective.dimension(), 0.0);
  std::vector<double> gradient(x.size());
  objective.gradient<double>(x.data(), gradient.data());
  for (std::size_t k = parameters; k < x.size(); ++k) x[k] = -gradient[k];
  return x;
}

Model trained_model(const Config& config, const Experiment& experiment, const LocalObjective& local,
                    const std::vector<double>& x) {
  const ObjectiveSettings& settings = config.shared.objective;
  const Dataset& data = experiment.data;
  Model model;
  model.objective = settings.kind;
  model.settings = own_settings(*experiment.objective, settings.config);
  model.inputs = inputs_of(data);
  model.columns = data.column_names;
  model.columns.resize(std::min<std::size_t>(model.columns.size(), model.inputs));
  model.label = data.label_name;
  if (experiment.objective->classifies) model.classes = data.class_names;
  model.scale = settings.scale;
  model.missing = settings.missing;

  if (!x.empty()) {
    store_table(model, data.form, table_options(settings));
    add_parameters(model, config, experiment, local, x);
  }
  const auto add = [&](const char* name, std::vector<double> values) {
    if (!values.empty()) model.tensors.push_back({name, {values.size()}, std::move(values)});
  };
  add("training.mean", data.mean);
  add("training.deviation", data.deviation);
  add("training.fill", data.fill);
  return model;
}

template <class Real>
void write_trained_model(const std::string& path, const Config& given, const Experiment& experiment,
                         const LocalObjective& local, std::span<const Real> x,
                         const Progress& progress, std::span<const std::uint32_t> members,
                         std::string_view ending, const std::string& failure,
                         const std::string& records) {
  const Config config =
      progress.path ? with_penalty(given, progress.path->best().l1, progress.path->best().l2)
                    : given;
  const bool predicts = experiment.objective->data == DataUse::rows;
  std::vector<double> wide;  // only if it is needed, because x may need most of the memory
  if (predicts) wide.assign(x.begin(), x.end());
  Model model = trained_model(config, experiment, local, wide);
  const bool uses_all =
      config.shared.membership.on_death == "adopt" || members.size() == experiment.nodes();
  model.unfinished = failure;
  model.ending = ending;
  model.records = records;
  for (std::uint32_t node = 0; node < experiment.nodes(); ++node)
    if (!uses_all && std::find(members.begin(), members.end(), node) == members.end()) {
      if (misses_data_of(config, node)) model.missing_nodes.push_back(node);
    } else if (experiment.by_rows) {
      model.rows += static_cast<std::uint64_t>(experiment.samples[node]);
    }
  model.steps = progress.step;
  model.objective_value = progress.objective;
  model.gradient_bound = progress.gradient_bound;
  if (linear(model.objective)) add_fit(model, config.shared, experiment, wide, progress, members);
  std::vector<Real> rescaled;
  if (predicts) {
    wide = round_scaling(experiment.study, model, std::move(wide));
    if constexpr (std::is_same_v<Real, double>)
      rescaled = std::move(wide);
    else
      rescaled.assign(wide.begin(), wide.end());
  }
  if (!rescaled.empty()) x = rescaled;
  write_model(path, model, TensorView::of("x", x));
}
template void write_trained_model<float>(const std::string&, const Config&, const Experiment&,
                                         const LocalObjective&, std::span<const float>,
                                         const Progress&, std::span<const std::uint32_t>,
                                         std::string_view, const std::string&, const std::string&);
template void write_trained_model<double>(const std::string&, const Config&, const Experiment&,
                                          const LocalObjective&, std::span<const double>,
                                          const Progress&, std::span<const std::uint32_t>,
                                          std::string_view, const std::string&, const std::string&);

bool undo_rounding(const std::string& path, const Config& config, const Dataset& data,
                   std::vector<double>& x) {
  const std::string& kind = config.shared.objective.kind;
  if (config.local.data.empty() || config.shared.synchrony.contacts() ||
      !(linear(kind) || kind == "mlp"))
    return false;
  const Model model = read_model(path, "training.");
  const ModelTensor *mean = model.find("training.mean"),
                    *deviation = model.find("training.deviation");
  if (!mean || !deviation || mean->values.size() != data.mean.size() ||
      (mean->values == data.mean && deviation->values == data.deviation))
    return false;
  const auto places =
      tensors_in_x(kind, model.settings, model.inputs, model.classes.size(), x.size());
  ModelTensor weight = read_tensor(places[0], x);
  ModelTensor bias = places.size() > 1
                         ? read_tensor(places[1], x)
                         : ModelTensor{"", {}, std::vector<double>(x.size() / model.inputs)};
  change_scaling(weight, bias, {mean->values, deviation->values}, {data.mean, data.deviation});
  write_tensor(places[0], weight, x);
  if (places.size() > 1) write_tensor(places[1], bias, x);
  return true;
}

Model load_model(const std::string& path) {
  Model model = read_model(path);
  const auto require = [&](bool met, const std::string& what) {
    if (!met) throw RunError(printable(path) + " is not a usable model: " + what);
  };
  std::uint64_t values = 0;
  for (const ModelTensor& tensor : model.tensors)
    if (!tensor.name.starts_with("training.") && !tensor.name.starts_with("fit."))
      values += tensor.values.size();
  require(model.inputs > 0 && values > 0,
          "a model of " + printable(model.objective) + " cannot be applied");
  require(model.columns.empty() || model.columns.size() == model.inputs,
          "it has " + std::to_string(model.inputs) + " columns, but " +
              std::to_string(model.columns.size()) + " names");
  const auto places = tensors_in_x(model.objective, with_statistics_in_x(model.settings),
                                   model.inputs, model.classes.size(), values);
  require(!places.empty(), "this version does not know " + printable(model.objective));
  require(!linear(model.objective) || model.find("intercept"), "expected a tensor intercept");
  require(!find_objective(model.objective)->has_two_classes() || model.classes.size() == 2,
          "expected 2 classes");
  const auto require_shape = [&](const ModelTensor* tensor, const std::string& name,
                                 const std::vector<std::uint64_t>& shape) {
    require(tensor && tensor->shape == shape,
            "expected a tensor " + name + " of shape " + shape_text(shape));
  };
  for (const TensorInX& place : places)
    require_shape(model.find(place.name), place.name, place.shape);
  for (const char* name : {"training.mean", "training.deviation", "training.fill"})
    if (const ModelTensor* tensor = model.find(name)) require_shape(tensor, name, {model.inputs});
  return model;
}

namespace {

using Positions = std::vector<std::int64_t>;

// For each wanted name, its position in `names`, or -1. Without names on one side, by number.
Positions match_names(const std::vector<std::string>& wanted, std::uint64_t wanted_count,
                      const std::vector<std::string>& names, std::uint64_t count) {
  Positions positions(wanted_count, -1);
  if (wanted.size() != wanted_count || names.size() != count) {
    for (std::uint64_t k = 0; k < std::min(wanted_count, count); ++k)
      positions[k] = static_cast<std::int64_t>(k);
    return positions;
  }
  std::unordered_map<std::string_view, std::int64_t> place;
  for (std::size_t k = 0; k < names.size(); ++k)
    place.emplace(names[k], static_cast<std::int64_t>(k));
  for (std::size_t k = 0; k < wanted_count; ++k)
    if (const auto found = place.find(wanted[k]); found != place.end())
      positions[k] = found->second;
  return positions;
}

// Selects along one dimension: entry k of the result is entry positions[k], or 0 for -1.
ModelTensor select(const ModelTensor& tensor, std::size_t dimension, const Positions& positions) {
  std::uint64_t outer = 1, inner = 1;
  for (std::size_t d = 0; d < tensor.shape.size(); ++d)
    (d < dimension ? outer : inner) *= d == dimension ? 1 : tensor.shape[d];
  ModelTensor result{tensor.name, tensor.shape, {}};
  result.shape[dimension] = positions.size();
  result.values.assign(outer * positions.size() * inner, 0.0);
  for (std::uint64_t o = 0; o < outer; ++o)
    for (std::size_t k = 0; k < positions.size(); ++k)
      if (positions[k] >= 0)
        std::copy_n(
            tensor.values.data() +
                (o * tensor.shape[dimension] + static_cast<std::uint64_t>(positions[k])) * inner,
            inner, result.values.data() + (o * positions.size() + k) * inner);
  return result;
}

// The model, changed for the columns, classes and scaling of a run.
class Conversion {
 public:
  Conversion(const Model& model, const Config& config, const Dataset& data)
      : model_(model), settings_(config.shared.objective), data_(data) {
    if (model.objective != settings_.kind)
      refuse("it is a model of " + printable(model.objective) + ", but this run trains " +
             settings_.kind);
  }

  void write_to(std::vector<double>& x) {
    const auto places = tensors_in_x(
        settings_.kind, own_settings(*find_objective(settings_.kind), settings_.config),
        inputs_of(data_), data_.classes, x.size());
    if (places.empty()) refuse(settings_.kind + " cannot start from a model");
    std::vector<ModelTensor> tensors = matched(places);
    const bool is_linear = linear(settings_.kind);
    if (is_linear && tensors.size() == 1) {  // the run has no intercept
      const std::uint64_t outputs = settings_.kind == "softmax" ? data_.classes : 1;
      tensors.push_back({"intercept", {outputs}, std::vector<double>(outputs, 0.0)});
    }
    if (is_linear) follow_references(tensors[0], tensors[1]);
    // The first layer of a cnn keeps its weights: beyond the border of an image there is no mean.
    if (is_linear || settings_.kind == "mlp")
      change_scaling(tensors[0], tensors[1],
                     {old_scaling("training.mean"), old_scaling("training.deviation")},
                     {data_.mean, data_.deviation});
    if (settings_.kind == "softmax") subtract_mean(tensors[1].values, fresh_classes_);
    for (std::size_t k = 0; k < places.size(); ++k) write_tensor(places[k], tensors[k], x);
  }

 private:
  [[noreturn]] void refuse(const std::string& why) const {
    throw ConfigError("shared.objective.start = " + toml_quoted(printable(settings_.start)) + ": " +
                      why);
  }

  // Coefficients are stored without their scaling.
  std::vector<double> old_scaling(const char* name) const {
    if (linear(settings_.kind) || !model_.find("training.mean") ||
        !model_.find("training.deviation"))
      return {};
    std::vector<double> values = select(model_.tensor(name), 0, columns_).values;
    for (std::size_t j = 0; j < values.size(); ++j)
      if (columns_[j] < 0) values[j] = 1;  // any will do for a weight of 0
    return values;
  }

  // The tensors of the model for these places, with the columns and classes of the run.
  std::vector<ModelTensor> matched(const std::vector<TensorInX>& places) {
    const bool items = settings_.kind == "matrix_factorization";
    const bool image = places[0].shape.size() == 4;
    match_columns();
    if (image && (!std::ranges::is_sorted(columns_) || model_.inputs != inputs_of(data_)))
      refuse("its pixels have another order than those of the data");
    std::vector<ModelTensor> tensors;
    for (const TensorInX& place : places) {
      if (!model_.find(place.name)) refuse("it has no tensor " + place.name);
      ModelTensor tensor = *model_.find(place.name);
      if (&place == &places[0] && !image)
        tensor = select(tensor, items ? 0 : tensor.shape.size() - 1, columns_);
      tensors.push_back(std::move(tensor));
    }
    match_classes(places, tensors);
    for (std::size_t k = 0; k < places.size(); ++k)
      if (tensors[k].shape != places[k].shape)
        refuse("tensor " + places[k].name + " has shape " + shape_text(tensors[k].shape) +
               ", but this run needs " + shape_text(places[k].shape));
    return tensors;
  }

  // New columns start at 0. Only sparse rows may gain or lose columns without names.
  void match_columns() {
    const std::uint64_t inputs = inputs_of(data_);
    columns_ = match_names(data_.column_names, inputs, model_.columns, model_.inputs);
    const bool has_names = !model_.columns.empty() && !data_.column_names.empty();
    const bool has_indices = data_.form.variables.empty() && !data_.form.is_matrix;
    if (has_names && std::ranges::max(columns_) < 0 && data_.form.only_numbers())
      refuse("it has none of the columns of the data, such as " +
             toml_quoted(printable(data_.column_names[0])));
    if (model_.inputs != inputs && !has_names && !has_indices)
      refuse("it has " + std::to_string(model_.inputs) + " columns, but the data have " +
             std::to_string(inputs));
  }

  // The effects of a category are differences to its reference. If the model had today's reference
  // as another level, they all move by the effect of that one, and the bias takes it up.
  void follow_references(ModelTensor& weight, ModelTensor& bias) const {
    const ModelTensor& old = model_.tensor(weight.name);
    const std::uint64_t inputs = inputs_of(data_);
    for (std::uint64_t end = 0; const Variable& variable : data_.form.variables) {
      const std::uint64_t first = std::exchange(end, end + variable.encoded_columns());
      if (!variable.has_levels()) continue;
      const auto place =
          std::ranges::find(model_.columns, variable.name + "[" + variable.levels[0] + "]");
      for (std::size_t c = 0; place != model_.columns.end() && c < bias.values.size(); ++c) {
        const auto j = static_cast<std::size_t>(place - model_.columns.begin());
        const std::int64_t output = classes_.empty() ? static_cast<std::int64_t>(c) : classes_[c];
        const double effect =
            output < 0 ? 0
                       : sign_ * old.values[static_cast<std::size_t>(output) * model_.inputs + j];
        bias.values[c] += effect;
        for (std::uint64_t k = first; k < end; ++k) weight.values[c * inputs + k] -= effect;
      }
    }
  }

  void match_classes(const std::vector<TensorInX>& places, std::vector<ModelTensor>& tensors) {
    if (model_.classes.empty()) return;
    const auto& names = data_.class_names;
    const Positions classes =
        match_names(names, names.size(), model_.classes, model_.classes.size());
    if (find_objective(settings_.kind)->has_two_classes()) {  // one score, for the second class
      if (classes == Positions{0, 1}) return;
      if (classes != Positions{1, 0})
        refuse("it has the classes " + Json(model_.classes).dump() + ", but the data have " +
               Json(names).dump());
      for (ModelTensor& tensor : tensors)
        for (double& value : tensor.values) value = -value;
      sign_ = -1;
      return;
    }
    classes_ = classes;
    for (const std::int64_t position : classes) fresh_classes_.push_back(position < 0);
    // The last weights and biases have one entry for each class.
    std::size_t last = places.size() - 1;
    while (!places[last].name.ends_with("weight") && last > 0) --last;
    for (std::size_t k = last; k < std::min(last + 2, places.size()); ++k)
      tensors[k] = select(tensors[k], 0, classes);
  }

  const Model& model_;
  const ObjectiveSettings& settings_;
  const Dataset& data_;
  Positions columns_;  // the column of the model for each column of the run
  Positions classes_;  // the same for a score of each class
  double sign_ = 1;    // of the one score of two classes
  std::vector<bool> fresh_classes_;
};

}  // namespace

void start_from(const Model& model, const Config& config, const Dataset& data,
                std::vector<double>& x) {
  Conversion(model, config, data).write_to(x);
}

}  // namespace starling::experiment
