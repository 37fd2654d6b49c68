#include "node/files/model.h"

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>

#include "node/cli/error.h"
#include "node/files/ending.h"
#include "node/files/result_file.h"
#include "topology/text.h"

namespace starling::files {
namespace {

using Json = nlohmann::json;
using Metadata = std::map<std::string, std::string>;

constexpr const char* kVersionKey = "starling_model";
constexpr int kVersion = 2;

std::string list_text(const std::vector<std::string>& list) {
  return Json(list).dump(-1, ' ', false, Json::error_handler_t::replace);
}

// The metadata of one file, with messages that name it.
class Description {
 public:
  Description(const std::string& path, Metadata metadata)
      : path_(path), metadata_(std::move(metadata)) {
    const Json version = Json::parse(text(kVersionKey), nullptr, false);
    if (!version.is_number_unsigned())
      refuse(
          "it does not say how to apply it: expected a model.safetensors that this version of "
          "Starling wrote");
    if (version > kVersion)
      refuse("its format has version " + version.dump() + ", but this program reads up to " +
             std::to_string(kVersion) + "; use a newer Starling");
  }

  std::string text(const std::string& key) const {
    const auto found = metadata_.find(key);
    return found == metadata_.end() ? std::string() : found->second;
  }
  std::vector<std::uint32_t> ids(const std::string& key) const {
    if (!metadata_.contains(key)) return {};
    const Json json = Json::parse(text(key), nullptr, false);
    if (!json.is_array() || !std::all_of(json.begin(), json.end(),
                                         [](const Json& e) { return e.is_number_unsigned(); }))
      refuse("\"" + key + "\" is not a list of ids");
    return json.get<std::vector<std::uint32_t>>();
  }
  std::vector<std::string> list(const std::string& key) const {
    if (!metadata_.contains(key)) return {};
    const Json json = Json::parse(text(key), nullptr, false);
    const bool texts = json.is_array() && std::all_of(json.begin(), json.end(),
                                                      [](const Json& e) { return e.is_string(); });
    if (!texts) refuse("\"" + key + "\" is not a list of texts");
    return json.get<std::vector<std::string>>();
  }
  // Otherwise when the key is missing or has no number.
  template <class Number>
  Number number(const std::string& key, Number otherwise) const {
    const Json json = Json::parse(text(key), nullptr, false);
    return json.is_number() ? json.get<Number>() : otherwise;
  }

  [[noreturn]] void refuse(const std::string& why) const {
    throw RunError(printable(path_) + " is not a usable model: " + why);
  }

 private:
  const std::string& path_;
  const Metadata metadata_;
};

}  // namespace

std::vector<std::string> Model::warnings() const {
  std::vector<std::string> all;
  std::string ids;
  for (const std::uint32_t id : missing_nodes)
    ids += (ids.empty() ? "" : ", ") + std::to_string(id);
  if (!ids.empty()) all.push_back("this model lacks the data of node " + ids);
  const std::string at_step = " at step " + std::to_string(steps);
  if (!unfinished.empty())
    all.push_back("this model is unfinished: " + printable(unfinished));
  else if (ending == ending::kFailed)
    all.push_back("this model is unfinished: its run failed" + at_step);
  else if (ending == ending::kInterrupted)
    all.push_back("this model may be far from the optimum: its run was interrupted" + at_step);
  else if (ending == ending::kTargetMissed)
    all.push_back("this model has missed its target: the budget of its run ended" + at_step);
  else if (ending == ending::kUnconfirmed)
    all.emplace_back("this model may be far from the optimum: its run could not confirm one");
  for (std::string& text : all) text = named_warning("unfinished_model", std::move(text));
  return all;
}

const ModelTensor* Model::find(std::string_view name) const { return find_named(tensors, name); }

const ModelTensor& Model::tensor(std::string_view name) const {
  if (const ModelTensor* found = find(name)) return *found;
  throw RunError("the model of " + printable(objective) + " has no tensor \"" + std::string(name) +
                 "\"");
}

void write_model(const std::string& path, const Model& model, TensorView x) {
  Metadata metadata{{kVersionKey, std::to_string(model.needs_table ? kVersion : 1)},
                    {"objective", model.objective},
                    {"settings", model.settings},
                    {"inputs", std::to_string(model.inputs)},
                    {"columns", list_text(model.columns)},
                    {"label", model.label},
                    {"classes", list_text(model.classes)},
                    {"scale", model.scale},
                    {"missing", model.missing},
                    {"rows", std::to_string(model.rows)},
                    {"steps", std::to_string(model.steps)}};
  if (!model.table.empty()) metadata["table"] = model.table;
  if (!model.fit.empty()) metadata["fit"] = model.fit;
  if (!model.missing_nodes.empty()) metadata["missing_nodes"] = Json(model.missing_nodes).dump();
  if (!model.unfinished.empty()) metadata["unfinished"] = model.unfinished;
  if (!model.ending.empty()) metadata["ending"] = model.ending;
  if (!model.records.empty()) metadata["records"] = model.records;
  if (std::isfinite(model.objective_value))
    metadata["objective_value"] = Json(model.objective_value).dump();
  if (model.gradient_bound >= 0) metadata["gradient_bound"] = Json(model.gradient_bound).dump();
  std::vector<TensorView> views;
  for (const ModelTensor& tensor : model.tensors) {
    views.push_back(TensorView::of(tensor.name, std::span<const double>(tensor.values)));
    views.back().shape = tensor.shape;
  }
  views.push_back(std::move(x));
  write_result(path, [&](const std::string& to) { write_safetensors(to, metadata, views); });
}

Model read_model(const std::string& path, std::string_view prefix) {
  Safetensors file = read_safetensors(path, prefix);
  const Description description(path, file.metadata);
  Model model;
  model.objective = description.text("objective");
  model.settings = description.text("settings");
  if (!Json::parse(model.settings, nullptr, false).is_object())
    description.refuse("\"settings\" is not a JSON object");
  model.inputs = description.number<std::uint64_t>("inputs", 0);
  model.columns = description.list("columns");
  model.label = description.text("label");
  model.classes = description.list("classes");
  model.scale = description.text("scale");
  model.missing = description.text("missing");
  model.table = description.text("table");
  model.fit = description.text("fit");
  model.needs_table = description.number(kVersionKey, 1) > 1;
  model.missing_nodes = description.ids("missing_nodes");
  model.unfinished = description.text("unfinished");
  model.ending = description.text("ending");
  model.records = description.text("records");
  model.rows = description.number<std::uint64_t>("rows", 0);
  model.steps = description.number<std::uint64_t>("steps", 0);
  model.objective_value = description.number("objective_value", model.objective_value);
  model.gradient_bound = description.number("gradient_bound", model.gradient_bound);
  for (Tensor& stored : file.tensors) {
    const Tensor tensor = std::move(stored);  // so that a wide model is in memory only once
    if (tensor.name == "x") continue;
    model.tensors.push_back({tensor.name, tensor.shape, tensor.values()});
    const auto& values = model.tensors.back().values;
    if (!std::all_of(values.begin(), values.end(), [](double v) { return std::isfinite(v); }))
      description.refuse("tensor \"" + printable(tensor.name) +
                         "\" has a value that is not finite");
  }
  return model;
}

}  // namespace starling::files
