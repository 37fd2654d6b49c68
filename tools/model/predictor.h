#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "consensus/objectives/matrix_factorization.h"
#include "consensus/objectives/network_objective.h"
#include "node/data/data.h"
#include "node/files/model.h"

namespace starling::tools {

// The class with the highest probability, or the first of several.
std::size_t most_probable(std::span<const double> classes);

// Applies a trained model to rows.
//
// Requires  the model outlives this object and comes from load_model().
class Predictor {
 public:
  explicit Predictor(const Model& model);

  // As visit_test_set(): the rows of a file, in the columns of the model and as it expects them.
  //
  // labels  whether to read them
  // from    the label file of an IDX or NPY file, or label=COLUMN
  // site    of all rows, for a model with site effects; empty: a column has it
  // Errors  ConfigError with the file and the column, class or value that does not fit.
  Dataset load(const std::string& file, bool labels, const std::string& from,
               const std::string& site, const std::string& accept,
               const std::function<void(const Dataset&)>& visit) const;

  // The predicted number, or a probability for each class; for a factorization a value for each
  // column, and NaN where the row has one. Valid until the next call.
  const std::vector<double>& predict(const Dataset& rows, std::uint64_t row);
  static std::size_t width_of(const Model& model);  // of that result
  bool classifies() const { return !model_.classes.empty(); }
  bool has_probabilities() const;
  bool completes_rows() const { return items_ != nullptr; }  // a factorization

 private:
  void score_linear(const Dataset& rows, std::uint64_t row);
  void score_network(const Dataset& rows, std::uint64_t row);
  void complete(const Dataset& rows, std::uint64_t row);

  const Model& model_;
  const ModelTensor *coefficients_ = nullptr, *intercept_ = nullptr;  // of a linear model
  std::optional<NeuralNetwork<double>> network_;
  std::vector<double> x_, input_;       // of the network
  const ModelTensor* items_ = nullptr;  // of a factorization
  double l2_ = 0;
  const bool counts_ = find_objective(model_.objective)->counts;
  RowFactors factors_;
  std::vector<double> outputs_;
};

}  // namespace starling::tools
