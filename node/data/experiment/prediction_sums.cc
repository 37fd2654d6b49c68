#include "node/data/experiment/prediction_sums.h"

#include "consensus/objectives/rows.h"
#include "node/data/experiment/test_data.h"

namespace starling::experiment {

namespace {

PredictionSums classify(Objective& objective, std::span<const double> x,
                        const starling_data& rows) {
  if (!objective.has_accuracy() || rows.rows == 0) return {};
  return {.classified = static_cast<double>(rows.rows),
          .correct = static_cast<double>(objective.correct<double>(x.data(), rows))};
}

}  // namespace

// Sums of squared labels would lose a spread that is small beside the mean.
void PredictionSums::add(const PredictionSums& other) {
  classified += other.classified;
  correct += other.correct;
  if (other.weight == 0) return;
  const double apart = other.label_mean - label_mean, part = other.weight / (weight + other.weight);
  label_squares += other.label_squares + weight * part * apart * apart;
  label_mean += part * apart;
  error_squares += other.error_squares;
  weight += other.weight;
}

bool is_regression(const ObjectiveEntry& entry) {
  return entry.loss_curvature > 0 && !entry.classifies && !entry.counts && !entry.survival;
}

PredictionSums predict_own_rows(const ObjectiveEntry& entry, Objective& objective,
                                std::span<const double> x) {
  PredictionSums sums = classify(objective, x, objective.data());
  if (!is_regression(entry)) return sums;
  const DataRows rows(objective.data());
  const std::vector<double> scores = rows.scores(x.data());
  for (std::uint64_t row = 0; row < rows.count(); ++row) {
    const double error = scores[row] + rows.offset(row) - rows.label(row);
    sums.add({.weight = rows.weight(row),
              .label_mean = rows.label(row),
              .error_squares = rows.weight(row) * error * error});
  }
  return sums;
}

PredictionSums predict_test_rows(const Config& config, const Experiment& experiment,
                                 std::uint32_t node, Objective& objective,
                                 std::span<const double> x) {
  if (!objective.has_accuracy()) return {};
  if (objective.test_rows().data.rows > 0)
    return classify(objective, x, objective.test_rows().data);
  const auto test = read_test_data(config, experiment, node);
  return test ? classify(objective, x, test->view()) : PredictionSums();
}

}  // namespace starling::experiment
