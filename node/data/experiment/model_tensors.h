#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "node/files/model.h"

namespace starling::experiment {

// How a model sees a row: (a - mean) / deviation, column by column. Both are empty: as it is.
struct InputScaling {
  std::span<const double> mean, deviation;
};

// Where a tensor of a model is in x, the vector that the nodes mix.
struct TensorInX {
  std::string name;
  std::vector<std::uint64_t> shape;
  std::uint64_t begin;                 // position of its first value
  std::vector<std::uint64_t> strides;  // distance in x between neighbors, for each dimension
};

// The tensors of an objective in x; none if the objective does not predict.
//
// settings   its own keys, as a JSON object
// columns    without the one of the intercept
// dimension  number of values in x
// Errors     ObjectiveError for settings that the objective refuses.
std::vector<TensorInX> tensors_in_x(const std::string& objective, const std::string& settings,
                                    std::uint64_t columns, std::uint64_t classes,
                                    std::uint64_t dimension);

// The settings of a network whose x contains the statistics of batch normalization.
std::string with_statistics_in_x(const std::string& settings);

// Copies a tensor out of x, or into x.
ModelTensor read_tensor(const TensorInX& place, const std::vector<double>& x);
void write_tensor(const TensorInX& place, const ModelTensor& tensor, std::vector<double>& x);

// Changes a dense layer that reads rows with one scaling, so that it returns the same for rows with
// another scaling.
//
// Shapes  weight: [units, columns] or [columns]. bias: one value per unit.
void change_scaling(ModelTensor& weight, ModelTensor& bias, const InputScaling& from,
                    const InputScaling& to);

}  // namespace starling::experiment
