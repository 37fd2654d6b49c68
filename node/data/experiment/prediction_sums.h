#pragma once

#include <span>

#include "node/data/experiment/experiment.h"

namespace starling::experiment {

// How well one model predicts some rows. The sums of several nodes add up.
struct PredictionSums {
  double classified = 0, correct = 0;  // rows; 0 without classes
  // Of a linear regression, with the weights of the rows.
  double weight = 0, label_mean = 0;
  double label_squares = 0, error_squares = 0;  // around the mean, and around the predictions

  void add(const PredictionSums& other);
};

// Whether the objective is a linear regression.
bool is_regression(const ObjectiveEntry& entry);

// Over the rows of this objective.
//
// Requires  precision float64, here and below.
PredictionSums predict_own_rows(const ObjectiveEntry& entry, Objective& objective,
                                std::span<const double> x);

// Over the rows of local.test_data of this node; all 0 without them, or without classes.
PredictionSums predict_test_rows(const Config& config, const Experiment& experiment,
                                 std::uint32_t node, Objective& objective,
                                 std::span<const double> x);

}  // namespace starling::experiment
