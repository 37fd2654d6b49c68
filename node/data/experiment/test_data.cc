#include "node/data/experiment/test_data.h"

#include <xxhash.h>

#include "consensus/objectives/network_objective.h"
#include "node/cli/error.h"
#include "node/data/data_files.h"
#include "node/data/experiment/node_rows.h"
#include "node/data/experiment/trained_model.h"
#include "node/data/loaders/loaders.h"

namespace starling::experiment {

namespace {

template <class Read>
auto with_key_of_test_data(const Config& config, const Experiment& experiment, std::uint32_t node,
                           Read read) {
  const std::string file = with_id(config.local.test_data, node);
  try {
    if (!classifies(experiment) && !experiment.objective->has_scores())
      throw ConfigError("objective " + config.shared.objective.kind + " predicts no labels");
    return read(file, with_id(config.local.test_labels, node));
  } catch (const ConfigError& error) {
    throw ConfigError("local.test_data = \"" + file + "\": " + error.what());
  }
}

// Sums over a few rows are those rows.
void require_enough_test_rows(const Config& config, const Dataset& test) {
  if (const std::uint64_t least = limits_of(config).rows; test.rows() < least)
    throw ConfigError("has " + counted(test.rows(), "usable row") +
                      ", but local.min_rows = " + std::to_string(least) +
                      "; if the other sites may learn these rows, set local.min_rows = 1");
}

std::uint64_t digest_of_test_rows(const Dataset& test) {
  std::uint64_t digest = 0;
  for (const Array<double>* const values : {&test.value, &test.label})
    digest = XXH3_64bits_withSeed(values->data(), values->size() * sizeof(double), digest);
  return digest;
}

std::vector<double> linear_scores(const Dataset& test, const std::vector<double>& x) {
  std::vector<double> scores = DataRows(test.view()).scores(x.data(), x.size() / test.columns);
  for (std::size_t row = 0; row < test.offset.size(); ++row) scores[row] += test.offset[row];
  return scores;
}

std::vector<double> network_scores(const ObjectiveSettings& settings, const LocalObjective& local,
                                   const Dataset& test, std::vector<double> x) {
  constexpr std::uint64_t kBlockRows = 64;
  const NetworkKind& kind = settings.kind == kMlp.entry.name ? kMlp : kCnn;
  const std::string keys = with_statistics_in_x(settings.config);
  NeuralNetwork<double> network(
      kind.plan(ObjectiveKeys(kind.entry, keys.c_str()), test.columns, test.classes));
  if (x.size() < network.dimension()) x = with_own_statistics(settings, local, std::move(x));
  const DataRows rows(test.view());
  std::vector<double> scores, block;
  for (std::uint64_t first = 0; first < test.rows(); first += kBlockRows) {
    const std::uint64_t count = std::min(kBlockRows, test.rows() - first);
    block.assign(count * test.columns, 0);
    for (std::uint64_t r = 0; r < count; ++r) rows.add(first + r, 1, &block[r * test.columns]);
    scores.append_range(network.forward({Pass::Aim::predict, count}, x.data(), block.data()));
  }
  return scores;
}

}  // namespace

bool has_test_file_per_node(const Config& config) {
  return config.local.test_data.contains("{id}");
}

std::optional<Dataset> read_test_data(const Config& config, const Experiment& experiment,
                                      std::uint32_t node) {
  if (config.local.test_data.empty()) return {};
  const ObjectiveSettings& settings = config.shared.objective;
  TableOptions options = table_options(settings);
  options.sparse_levels = !experiment.data.shift.empty();
  if (settings.site_effects)
    options.site = with_id(config.local.site.empty() ? "{id}" : config.local.site, node);
  return with_key_of_test_data(
      config, experiment, node, [&](const std::string& file, const std::string& labels) {
        Dataset test = load_test_set(file, labels, experiment.data, settings.scale, options);
        if (test.label.empty()) throw ConfigError("has no labels");
        const RowLoss loss = loss_of(*experiment.objective, settings.config.c_str());
        for (const double label : test.label)
          if (const char* const why = why_no_label(loss, label))
            throw ConfigError(std::string("a label") + why);
        require_enough_test_rows(config, test);
        test.weight = test.trials;
        return test;
      });
}

void require_test_file(const Config& config, const Experiment& experiment, std::uint32_t node) {
  if (config.local.test_data.empty()) return;
  with_key_of_test_data(config, experiment, node,
                        [](const std::string& file, const std::string& labels) {
                          for (const std::string& part : files_of(file, labels).rows)
                            Source::open(part);
                        });
}

TestRows test_rows_of(const Config& config, const Experiment& experiment, std::uint32_t node,
                      const LocalObjective& local) {
  const ObjectiveSettings& settings = config.shared.objective;
  const CellLimits limits = limits_of(config);
  TestRows rows;
  rows.least_rows = limits.rows;
  rows.least_cell = limits.cell;
  if (experiment.objective->classifies) rows.classes = experiment.data.class_names;
  if (experiment.simulated && node > 0 && !has_test_file_per_node(config)) return rows;
  std::optional<Dataset> read = read_test_data(config, experiment, node);
  if (!read || !experiment.objective->has_scores()) return rows;
  const auto test = std::make_shared<const Dataset>(std::move(*read));
  const bool is_linear = experiment.objective->loss_curvature > 0;
  rows.data = test->view();
  rows.notes = test->notes;
  rows.digest = digest_of_test_rows(*test);
  rows.has_loss =
      is_linear ||
      ObjectiveKeys(*experiment.objective, settings.config.c_str()).word("loss", "") != "mse";
  rows.scores = [test, is_linear, settings, &local](const std::vector<double>& x) {
    return is_linear ? linear_scores(*test, x) : network_scores(settings, local, *test, x);
  };
  return rows;
}

}  // namespace starling::experiment
