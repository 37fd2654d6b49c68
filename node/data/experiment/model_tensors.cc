#include "node/data/experiment/model_tensors.h"

#include <algorithm>
#include <functional>
#include <nlohmann/json.hpp>

#include "consensus/objectives/network_objective.h"

namespace starling::experiment {
namespace {

using Places = std::vector<TensorInX>;

// x: columns x outputs, row by row; the intercepts are the last row.
Places linear_places(std::uint64_t columns, std::uint64_t outputs, bool matrix, bool intercept) {
  Places places{{"coefficients", {columns}, 0, {1}}};
  if (matrix) places = {{"coefficients", {outputs, columns}, 0, {1, outputs}}};
  if (intercept) places.push_back({"intercept", {outputs}, columns * outputs, {1}});
  return places;
}

// Weighted layers have numbers from 0. A normalization has the number of the layer before it.
Places network_places(const Plan& plan) {
  using Kind = StagePlan::Kind;
  const std::vector<Extent> begins = positions(plan);
  Places places;
  int layers = 0;
  for (std::size_t k = 0; k < plan.size(); ++k) {
    const StagePlan& stage = plan[k];
    const std::uint64_t begin = begins[k].parameters, units = stage.units;
    const bool dense = stage.kind == Kind::dense;
    if (dense || stage.kind == Kind::convolution) {
      const std::string name = "layers." + std::to_string(layers++);
      const std::uint64_t inputs = stage.inputs(), channels = stage.input.channels,
                          side = stage.side;
      if (dense)
        places.push_back({name + ".weight", {units, inputs}, begin, {1, units}});
      else
        places.push_back({name + ".weight",
                          {units, channels, side, side},
                          begin,
                          {1, units, side * channels * units, channels * units}});
      places.push_back({name + ".bias", {units}, begin + inputs * units, {1}});
    } else if (stage.kind == Kind::normalization) {
      const std::string name = "layers." + std::to_string(layers - 1);
      const std::uint64_t channels = stage.input.channels, statistics = begins[k].statistics;
      places.push_back({name + ".scale", {channels}, begin, {1}});
      places.push_back({name + ".shift", {channels}, begin + channels, {1}});
      if (!stage.gossip) continue;
      places.push_back({name + ".mean", {channels}, statistics, {1}});
      places.push_back({name + ".variance", {channels}, statistics + channels, {1}});
    }
  }
  return places;
}

// Calls visit(position in the tensor, position in x) for every value of the tensor.
template <class Visit>
void for_each_value(const TensorInX& place, Visit visit) {
  std::vector<std::uint64_t> index(place.shape.size(), 0);
  std::uint64_t size = 1, at = place.begin;
  for (const std::uint64_t side : place.shape) size *= side;
  const std::uint64_t line = place.shape.back(), stride = place.strides.back();
  for (std::uint64_t k = 0; k < size; k += line) {
    for (std::uint64_t j = 0; j < line; ++j) visit(k + j, at + j * stride);
    for (std::size_t d = index.size() - 1; d-- > 0;) {
      at += place.strides[d];
      if (++index[d] < place.shape[d]) break;
      at -= index[d] * place.strides[d];
      index[d] = 0;
    }
  }
}

}  // namespace

std::vector<TensorInX> tensors_in_x(const std::string& objective, const std::string& settings,
                                    std::uint64_t columns, std::uint64_t classes,
                                    std::uint64_t dimension) {
  if (objective == "softmax")
    return linear_places(columns, classes, true, dimension > columns * classes);
  if (const ObjectiveEntry* const entry = find_objective(objective);
      entry && entry->loss_curvature > 0)
    return linear_places(columns, 1, false, dimension > columns);
  if (objective == "matrix_factorization") {
    const std::uint64_t rank = dimension / columns;
    return {{"items", {columns, rank}, 0, {rank, 1}}};
  }
  for (const NetworkKind* kind : {&kMlp, &kCnn})
    if (objective == kind->entry.name)
      return network_places(
          kind->plan(ObjectiveKeys(kind->entry, settings.c_str()), columns, classes));
  return {};
}

std::string with_statistics_in_x(const std::string& settings) {
  auto json = nlohmann::json::parse(settings, nullptr, false);
  if (json.is_object() && json.value("normalization", "none") == "local")
    json["normalization"] = "gossip";
  return json.is_object() ? json.dump() : settings;
}

ModelTensor read_tensor(const TensorInX& place, const std::vector<double>& x) {
  ModelTensor tensor{place.name, place.shape, {}};
  tensor.values.reserve(std::ranges::fold_left(place.shape, 1UZ, std::multiplies()));
  for_each_value(place, [&](std::uint64_t, std::uint64_t at) { tensor.values.push_back(x[at]); });
  return tensor;
}

void write_tensor(const TensorInX& place, const ModelTensor& tensor, std::vector<double>& x) {
  for_each_value(place, [&](std::uint64_t k, std::uint64_t at) { x[at] = tensor.values[k]; });
}

void change_scaling(ModelTensor& weight, ModelTensor& bias, const InputScaling& from,
                    const InputScaling& to) {
  const std::uint64_t units = bias.values.size(), columns = weight.shape.back();
  const auto mean = [](const InputScaling& s, std::uint64_t j) {
    return s.mean.empty() ? 0.0 : s.mean[j];
  };
  const auto deviation = [](const InputScaling& s, std::uint64_t j) {
    return s.deviation.empty() ? 1.0 : s.deviation[j];
  };
  for (std::uint64_t k = 0; k < units; ++k)
    for (std::uint64_t j = 0; j < columns; ++j) {
      double& value = weight.values[k * columns + j];
      const double raw = value / deviation(from, j);
      bias.values[k] += raw * (mean(to, j) - mean(from, j));
      value = raw * deviation(to, j);
    }
}

}  // namespace starling::experiment
