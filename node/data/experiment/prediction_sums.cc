#include "node/data/experiment/prediction_sums.h"

#include "consensus/objectives/rows.h"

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

std::optional<Dataset> test_set(const Config& config, const Experiment& experiment,
                                const Objective& objective) {
  const LocalSettings& local = config.local;
  if (local.test_data.empty() || !objective.has_accuracy()) return std::nullopt;
  return load_test_set(local.test_data, local.test_labels, experiment.data,
                       config.shared.objective.scale, table_options(config.shared.objective));
}

PredictionSums predict_test_rows(const Config& config, const Experiment& experiment,
                                 Objective& objective, std::span<const double> x) {
  const auto test = test_set(config, experiment, objective);
  return test ? classify(objective, x, test->view()) : PredictionSums();
}

}  // namespace starling::experiment
