#pragma once

#include <cstdint>
#include <limits>
#include <string>
#include <string_view>
#include <vector>

#include "node/files/safetensors.h"

namespace starling::files {

// A tensor of a model in double, row by row.
struct ModelTensor {
  std::string name;
  std::vector<std::uint64_t> shape;
  std::vector<double> values;
};

// A trained model with everything that is needed to apply it. docs/reference/data.md lists the
// tensors of each objective. Coefficients apply to rows as they are in the data file; the layers of
// networks apply to (row - training.mean) / training.deviation.
struct Model {
  std::string objective;             // shared.objective.kind
  std::string settings = "{}";       // its own keys, as a JSON object
  std::uint64_t inputs = 0;          // columns that the model reads
  std::vector<std::string> columns;  // their names; empty: the data has none
  std::string label;                 // name of the label column; empty: unknown
  std::vector<std::string> classes;  // names; empty: the model predicts numbers
  std::string scale = "none";        // shared.objective.scale
  std::string missing = "refuse";    // shared.objective.missing
  // JSON objects, or empty: how the training read its table, and the statistics of a linear model.
  std::string table, fit;
  bool needs_table = false;  // a program that does not know `table` would misread the rows
  std::uint64_t rows = 0, steps = 0;
  std::vector<std::uint32_t> missing_nodes;  // whose data the last steps did not use
  std::string unfinished;                    // why its run was lost or has failed; empty: neither
  std::string records;                       // a JSON array, in the mode "contacts"; else empty
  std::string ending;                        // ending.h; empty: an earlier release wrote it
  double objective_value = std::numeric_limits<double>::quiet_NaN();  // NaN: not measured
  double gradient_bound = -1;                                         // -1: not measured
  std::vector<ModelTensor> tensors;                                   // without x

  // Why it may not be the model that the user has asked for.
  std::vector<std::string> warnings() const;
  // Null when no tensor has this name.
  const ModelTensor* find(std::string_view name) const;
  // Errors  RunError when no tensor has this name.
  const ModelTensor& tensor(std::string_view name) const;
};

// Writes a safetensors file with x, as the nodes mix it, and the tensors of the model.
//
// Errors  RunError with path and reason.
void write_model(const std::string& path, const Model& model, TensorView x);

// Ignores unknown tensors and metadata.
//
// prefix  of the tensors to read
// Errors  RunError with path and reason: no safetensors file, a file without a description, a newer
//         version of the format, or values that are not finite.
Model read_model(const std::string& path, std::string_view prefix = {});

}  // namespace starling::files
