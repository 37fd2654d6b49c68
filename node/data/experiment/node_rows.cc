#include "node/data/experiment/node_rows.h"

#include <filesystem>
#include <numeric>
#include <ranges>

#include "consensus/execution/requirements.h"
#include "node/cli/data_parts.h"
#include "node/cli/error.h"
#include "node/config/book.h"
#include "node/config/open_job.h"
#include "node/data/doubts.h"
#include "node/data/experiment/objective_library.h"
#include "node/data/folds.h"
#include "node/data/schema.h"
#include "node/studies/data/disclosure.h"

namespace starling::experiment {

namespace {

DataFiles common_files(const Config& config) {
  return files_of(config.shared.objective.data, config.shared.objective.labels);
}

LabelKind kind_of_labels(const Experiment& experiment) {
  return classifies(experiment) ? LabelKind::classes : LabelKind::values;
}

TableOptions options_for_rows(const Config& config) {
  const ObjectiveSettings& objective = config.shared.objective;
  TableOptions options = table_options(objective);
  // Stored runs of gossip algorithms have parameters for such classes.
  options.keeps_dropped_classes =
      !is_exact_fit(config.shared) && !options.two_classes && limits_of(config).cell == 0;
  options.sparse_levels =
      is_exact_fit(config.shared) && has_intercept(objective) && config.local.device == "cpu";
  options.keeps_narrow = has_intercept(objective) && !find_objective(objective.kind)->survival &&
                         config.local.device == "cpu" && !config.shared.synchrony.contacts();
  return options;
}

void require_usable(const Config& config, const Experiment& experiment, const Dataset& rows,
                    const std::string& file) {
  const ObjectiveSettings& objective = config.shared.objective;
  if (config.shared.privacy.on() && !rows.dense() && objective.features == 0)
    throw ConfigError(
        "shared.objective.features is missing: with shared.privacy.noise, the largest index of a "
        "LIBSVM file would reveal a row; set the number of columns");
  if (config.shared.privacy.on() && rows.form.from_zero)
    throw ConfigError(file +
                      ": with shared.privacy.noise, an index 0 would reveal its row; write the "
                      "file with zero_based=False");
  for (const Variable& variable : rows.form.variables) {
    if (variable.role != Variable::Role::category) continue;
    const std::string column = file + ": " + rows.form.title(variable) + " is a category: ";
    if (config.shared.privacy.on())
      throw ConfigError(column +
                        "with shared.privacy.noise, a rare level would reveal its row; write "
                        "indicators into the file, or leave it out with shared.objective.ignore");
    if (!experiment.by_rows || objective.kind == "cnn" || objective.kind == "matrix_factorization")
      throw ConfigError(column + objective.kind +
                        " reads only numbers; leave it out with shared.objective.ignore");
  }
}

Dataset checked_common_rows(const Config& config, const Experiment& experiment, Dataset rows) {
  require_usable(config, experiment, rows, config.shared.objective.data);
  data::scale_rows(rows, config.shared.objective.scale);
  return rows;
}

// The columns that have no value in the parts of one node, and text in those of others.
using Names = std::vector<std::string>;
Names categories_elsewhere(const Config& config, const Experiment& experiment, const Dataset& own) {
  const auto is_empty = [&](const Variable& variable) {
    return variable.role == Variable::Role::number && variable.missing >= own.rows() + own.dropped;
  };
  if (std::ranges::none_of(own.form.variables, is_empty)) return {};
  const Dataset all = read_outline(config, experiment);
  Names names;
  for (const auto& [here, there] : std::views::zip(own.form.variables, all.form.variables))
    if (is_empty(here) && there.has_levels()) names.push_back(here.name);
  return names;
}

// The sums of two folds differ by the rows that they hold out.
void require_rows_of_folds(const Config& config, const Dataset& rows, const std::string& file,
                           std::uint64_t least_cell) {
  const std::uint64_t least_rows = limits_of(config).rows;
  for (std::uint32_t k = 0; k < config.shared.objective.folds && !rows.fold.empty(); ++k) {
    const auto size = static_cast<std::uint64_t>(std::ranges::count(rows.fold, k));
    if (size > 0 && (size < least_rows || least_cell > 1))
      require_rows(rows_of_fold(rows, k),
                   file + ", fold " + std::to_string(k + 1) + " of shared.objective.folds = " +
                       std::to_string(config.shared.objective.folds),
                   least_rows, least_cell);
  }
}

// Such a host ends once the headings are compared, with a message that shows no identifier.
bool withholds_classes(const Config& config, const Dataset& rows, std::uint32_t node) try {
  require_public_classes(config, rows, node);
  return false;
} catch (const ConfigError&) {
  return true;
}

}  // namespace

bool classifies(const Experiment& experiment) {
  return experiment.objective->classifies ||
         (!experiment.objective->vtable && counts_correct(*experiment.table));
}

bool is_large(const DataFiles& files) { return bytes_of(files) >= kLargeFileBytes; }

// A node can take whole parts unless the settings choose its rows, or need those of others.
Reading reading_of_a_node(const Config& config) {
  const Settings& s = config.shared;
  if (!config.local.data.empty()) return Reading::own;
  const ObjectiveEntry& objective = *find_objective(s.objective.kind);
  const bool by_rows = objective.data == DataUse::rows || objective.data == DataUse::rows_if_given;
  const bool has_groups = objective.survival || !s.objective.cluster.empty();
  if (s.objective.data.empty() || !by_rows || has_groups || is_open(config) || s.topology.nodes < 2)
    return Reading::whole;
  const DataFiles files = common_files(config);
  if (s.objective.partition == "iid" && !s.synchrony.balances_rows() && !s.mixing.robust() &&
      divide_evenly(files, s.topology.nodes) &&
      leave_rows_for_all(files, s.topology.nodes, table_options(s.objective)))
    return Reading::own;
  return is_large(files) ? Reading::share : Reading::whole;
}

DataFiles own_files(const Config& config, std::uint32_t node) {
  if (config.local.data.empty())
    return dealt_to(common_files(config), node, config.shared.topology.nodes);
  return files_of(own_data_file(config, node), with_id(config.local.labels, node));
}

void refuse_file_without_node(const Config& config) {
  constexpr std::uint32_t kIdsBeyond = 100;
  if (!config.local.data.contains("{id}")) return;
  const Doubt doubt{"later_hosts", ""};
  const std::vector<std::string> accept = table_options(config.shared.objective).accept;
  if (doubt.is_accepted(accept)) return;
  const std::uint32_t nodes = book_of(config).ids;
  for (std::uint32_t id = nodes; id < nodes + kIdsBeyond; ++id) {
    std::string file;
    try {
      file = own_files(config, id).rows.at(0);
    } catch (const ConfigError&) {  // a pattern without any file
      continue;
    }
    if (std::error_code error; std::filesystem::exists(file, error))
      throw ConfigError("local.data = " + toml_quoted(printable(config.local.data)) +
                        " also matches " + printable(file) +
                        ", but the run has only the nodes 0 to " + std::to_string(nodes - 1) +
                        ", so its rows do not count; raise shared.topology.nodes, or move that "
                        "file; if its host joins later, " +
                        doubt.advice(accept));
  }
}

Dataset read_own_rows(const Config& config, const Experiment& experiment, std::uint32_t node) {
  const LocalSettings& local = config.local;
  const DataFiles files = own_files(config, node);
  TableOptions options = options_for_rows(config);
  options.own_rows = true;
  if (config.shared.objective.site_effects)
    options.site = with_id(local.site.empty() ? "{id}" : local.site, node);
  Dataset rows =
      load_dataset(files, kind_of_labels(experiment), DataStore(local.data_store), options);
  const bool is_private = !local.data.empty();
  if (const auto names = is_private ? Names() : categories_elsewhere(config, experiment, rows);
      !names.empty()) {
    options.categorical.append_range(names);
    rows = load_dataset(files, kind_of_labels(experiment), DataStore(local.data_store), options);
  }
  require_usable(config, experiment, rows, files.name);
  refuse_identifiers(rows, files.name, !is_private || local.min_level_rows > 0, options.ignore);
  // With a fixed width, as of hashed rows, an index that reaches it shows a file that counts from
  // 1.
  rows.form.open_index = (!is_private || options.features > 0) && !rows.dense() &&
                         !rows.form.is_matrix && !rows.form.from_zero;
  if (is_private) {
    // Most columns of a sparse file have few rows, so only a table has the default for cells.
    const CellLimits limits = limits_of(config);
    const bool has_cells = !rows.form.variables.empty() && !withholds_classes(config, rows, node);
    const std::uint64_t least_cell = has_cells ? limits.cell : local.min_level_rows;
    require_rows(rows, files.name, limits.rows, least_cell);
    if (rows.fold.empty()) deal_folds_of(config, node, rows);
    require_rows_of_folds(config, rows, files.name, least_cell);
    rows.guards_cells = local.min_level_rows != 1;
    if (!config.shared.privacy.on() && !config.shared.synchrony.contacts())
      note_small_cells(rows, files.name, limits.rows == 0, limits.cell == 0);
  }
  data::scale_rows(rows, config.shared.objective.scale);
  return rows;
}

void check_all_parts(const Config& config, const Experiment& experiment) {
  std::vector<std::uint32_t> nodes(experiment.nodes());
  std::iota(nodes.begin(), nodes.end(), 0U);
  std::vector<data::Profile> profiles(nodes.size());
  for (const std::uint32_t node : nodes)
    profiles[node] = data::profile_of(read_own_rows(config, experiment, node));
  merge_profiles(nodes, profiles, experiment.data.form, table_options(config.shared.objective));
}

Dataset read_whole_file(const Config& config, const Experiment& experiment) {
  return checked_common_rows(
      config, experiment,
      load_dataset(common_files(config), kind_of_labels(experiment),
                   DataStore(config.local.data_store), options_for_rows(config)));
}

Dataset read_outline(const Config& config, const Experiment& experiment) {
  return load_outline(common_files(config), kind_of_labels(experiment),
                      DataStore(config.local.data_store), options_for_rows(config));
}

Dataset read_share(const Config& config, const Experiment& experiment,
                   std::span<const std::uint64_t> rows) {
  return checked_common_rows(config, experiment,
                             load_share(common_files(config), kind_of_labels(experiment),
                                        DataStore(config.local.data_store),
                                        options_for_rows(config), *experiment.outline, rows));
}

}  // namespace starling::experiment
