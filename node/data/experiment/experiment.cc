#include "node/data/experiment/experiment.h"

#include <algorithm>
#include <atomic>
#include <climits>
#include <new>
#include <nlohmann/json.hpp>
#include <numeric>

#include "consensus/execution/requirements.h"
#include "consensus/execution/row_constants.h"
#include "consensus/execution/sum_method.h"
#include "node/addressing/curve.h"
#include "node/cli/cli.h"
#include "node/config/configured_graph.h"
#include "node/config/device_name.h"
#include "node/config/open_job.h"
#include "node/config/options.h"
#include "node/data/event.h"
#include "node/data/experiment/bare_model.h"
#include "node/data/experiment/core_share.h"
#include "node/data/experiment/memory_limit.h"
#include "node/data/experiment/node_rows.h"
#include "node/data/experiment/objective_library.h"
#include "node/data/experiment/test_data.h"
#include "node/data/experiment/trained_model.h"
#include "node/data/folds.h"
#include "node/data/loaders/loaders.h"
#include "node/data/loaders/python_child.h"
#include "node/data/schema.h"
#include "node/studies/data/disclosure.h"
#include "node/studies/data/whole_groups.h"
#include "node/studies/experiment/concealment.h"
#include "topology/text.h"

namespace starling::experiment {
namespace {

// Turns std::bad_alloc into an error that suggests local.data_store.
template <class Make>
auto explain_bad_alloc(const Config& config, Make make) {
  try {
    return make();
  } catch (const std::bad_alloc&) {
    const bool own = !config.local.data.empty();
    const std::string& data = own ? config.local.data : config.shared.objective.data;
    if (data.empty()) throw;
    const std::string why = std::string("out of memory with ") +
                            (own ? "local" : "shared.objective") + ".data = \"" + printable(data) +
                            "\"";
    if (config.local.data_store.empty())
      throw RunError(why + ": local.data_store = \"DIR\" keeps its rows on disk");
    throw RunError(why + ", although its rows are in local.data_store");
  }
}

// Divides the rows among the nodes. Without data, every node counts as one sample. Given vectors go
// to the nodes in order.
void assign_rows(Experiment& experiment, const Settings& settings) {
  const std::uint32_t nodes = experiment.nodes();
  if (!experiment.rows.empty()) return;  // each node has its own file
  experiment.rows.resize(nodes);
  experiment.samples.assign(nodes, 1.0);
  if (settings.objective.data.empty()) return;
  if (!experiment.by_rows) {
    if (experiment.data.rows() != nodes)
      throw ConfigError("shared.objective.data = \"" + printable(settings.objective.data) +
                        "\": has " + std::to_string(experiment.data.rows()) + " rows; " +
                        settings.objective.kind + " needs one row for each of the " +
                        std::to_string(nodes) + " nodes" +
                        (experiment.data.rows() == nodes + 1 && !experiment.data.form.header &&
                                 !experiment.data.form.variables.empty()
                             ? "; if the first line has names, set header = true"
                             : ""));
    for (std::uint32_t node = 0; node < nodes; ++node) experiment.rows[node] = {node};
    return;
  }
  Dataset& data = experiment.data;
  const std::string& rule = settings.objective.partition;
  experiment.rows = data.time.empty() && data.cluster.empty()
                        ? partition_rows(data, rule, nodes, settings.seed)
                        : partition_whole_groups(data, rule, nodes, settings.seed);
  for (std::uint32_t node = 0; node < nodes; ++node)
    experiment.samples[node] = static_cast<double>(experiment.rows[node].size());
}

// The attack "label_flip": class c of C becomes C - 1 - c.
void flip_labels(Dataset& shard) {
  for (double& label : shard.label.writable())
    label = static_cast<double>(shard.classes - 1) - label;
}

void require_labels(const Config& config, const Experiment& experiment) {
  if (experiment.objective->classifies && experiment.data.label.size() < experiment.data.rows())
    throw ConfigError(config.shared.objective.kind + " needs labels: set objective.labels = FILE");
}

// Another node can only work on a row if the global objective is a mean over rows.
void refuse_unless_movable(const Experiment& experiment, const Settings& settings) {
  const bool adopts = settings.membership.on_death == "adopt";
  const std::string key =
      adopts ? "shared.membership.on_death = \"adopt\"" : "shared.synchrony.balance = \"speed\"";
  if (!experiment.by_rows)
    throw ConfigError(key + ": " + settings.objective.kind + " has no rows that another node can " +
                      (adopts ? "adopt; remove this key" : "take; use \"none\""));
  if (settings.objective.weighting != "samples")
    throw ConfigError(key +
                      " needs shared.objective.weighting = \"samples\": a mean over nodes "
                      "changes when one of them " +
                      (adopts ? "leaves" : "gets other rows"));
}

// Gradient steps are slow along the small columns if the largest values of the columns differ by
// 1000 or more. Linear models with an intercept standardize their columns inside.
std::string scale_hint(const Experiment& experiment, const ObjectiveSettings& objective) {
  if (!experiment.by_rows || objective.scale != "none" || has_intercept(objective) ||
      objective.kind == "matrix_factorization")
    return {};
  std::vector<std::uint64_t> rows(std::min<std::uint64_t>(experiment.data.rows(), 10'000));
  std::iota(rows.begin(), rows.end(), std::uint64_t{0});
  const Dataset sample = experiment.data.subset(rows);
  const auto exponents = exponents_of(sample);
  const std::vector<double> deviation = statistics_of(sample).deviation;
  int least = INT_MAX, most = INT_MIN;
  for (std::size_t j = 0; j < exponents.size(); ++j) {
    if (!(deviation[j] > 0)) continue;  // a constant column
    least = std::min<int>(least, exponents[j]);
    most = std::max<int>(most, exponents[j]);
  }
  if (most < least || most < least + 10) return {};  // 2^10 is about 1000
  return "columns differ in scale by 10^" + std::to_string((most - least) * 3 / 10) +
         ": try shared.objective.scale = \"standardize\"";
}

std::string device_of(const Config& config, const Experiment& experiment, std::uint32_t node) {
  if (config.local.device != kDevicesInTurn) return config.local.device;
  return device_for_turn(experiment.simulated ? node : turn_on_host(config, node));
}

// A plugin receives local.device and must support it or refuse it.
const starling_objective_vtable& table_of(const Config& config, const ObjectiveEntry& objective) {
  if (!objective.vtable) return load_plugin(config.shared.objective.library);
  if (config.local.device == "cpu") return *objective.vtable;
  return objective_on_device(config.local.device, std::string(objective.name));
}

// Objectives do not know the section of their keys: "objective.kappa = -1: must be ..." becomes
// "shared.objective.kappa = -1: must be ...".
std::string with_full_keys(std::string message) {
  constexpr std::string_view kPrefix = "objective.", kSection = "shared.";
  if (!message.starts_with(kPrefix)) return "shared.objective: " + message;
  for (auto at = message.find(kPrefix); at != message.npos; at = message.find(kPrefix, at + 1))
    if (at == 0 || message[at - 1] == ' ' || message[at - 1] == '(') {
      message.insert(at, kSection);
      at += kSection.size();
    }
  return message;
}

std::vector<std::uint64_t> consecutive_rows(std::uint64_t first, std::uint64_t count) {
  std::vector<std::uint64_t> rows(count);
  std::iota(rows.begin(), rows.end(), first);
  return rows;
}

// One file for each node. A process that runs all nodes reads all files. It merges them by the same
// rules as hosts that never see each other's rows.
void read_own_files(const Config& config, Experiment& experiment,
                    std::optional<std::uint32_t> self) {
  const std::uint32_t nodes = experiment.nodes();
  experiment.rows.resize(nodes);
  experiment.samples.assign(nodes, 1.0);
  if (!self && nodes > 1 && !config.local.data.empty() &&
      config.local.data.find("{id}") == std::string::npos)
    throw ConfigError("local.data = \"" + printable(config.local.data) +
                      "\": one process runs all nodes, so the path needs {id}, which stands for "
                      "the id of the node");
  std::vector<Dataset> parts;
  std::vector<data::Profile> profiles;
  std::vector<std::uint32_t> ids;
  std::uint64_t reached = 0;
  for (std::uint32_t node = self.value_or(0); node < (self ? *self + 1 : nodes); ++node) {
    parts.push_back(read_own_rows(config, experiment, node));
    profiles.push_back(data::profile_of(parts.back()));
    ids.push_back(node);
    experiment.rows[node] = consecutive_rows(reached, parts.back().rows());
    experiment.samples[node] = static_cast<double>(parts.back().rows());
    reached += parts.back().rows();
  }
  if (self) {
    experiment.data = std::move(parts[0]);
    return;
  }
  require_equal_headings(ids, profiles);
  for (const std::uint32_t node : ids) require_public_classes(config, parts[node], node);
  const data::Profile schema =
      merge_profiles(ids, profiles, parts[0].form, table_options(config.shared.objective));
  std::vector<std::string> marks;  // with one secret, those of equal rows are equal
  for (const Dataset& part : parts) marks.push_back(RowsMark(config, part, "").text());
  for (Dataset& part : parts) data::conform(part, schema);
  std::vector<data::Portrait> portraits;
  const bool has_totals = has_portrait(config.shared, parts[0]);
  for (const Dataset& part : parts)
    if (has_totals) portraits.push_back(portrait_of(part));
  experiment.data = data::concatenate(parts);
  for (Dataset& part : parts) part.forget_rows();
  const Statistics pooled = statistics_of(experiment.data);
  Study& study = experiment.study;
  if (has_totals) study.all = {schema.rows, pooled, total_census(portraits)};
  std::vector<std::string> figures;
  for (const std::uint32_t node : ids) {
    if (has_totals) study.own[node] = std::move(portraits[node]);
    study.facts[node] =
        examine_site(config, study, parts[node], schema, profiles, node, node, figures);
    const auto first = static_cast<NodeId>(std::ranges::find(marks, marks[node]) - marks.begin());
    if (first < node && !marks[node].empty())
      study.facts[first].likeness[node] = study.facts[node].likeness[first] = 1;
  }
  if (std::string refusal = site_refusal(config, study, ids); !refusal.empty()) {
    for (const std::string& text : figures) refusal += "; " + text;
    throw ConfigError(refusal);
  }
  experiment.data.notes.append_range(figures);
  scale_columns(config, experiment, pooled);
}

void read_common_rows(const Config& config, Experiment& experiment) {
  const Dataset& data = experiment.data = read_whole_file(config, experiment);
  if (config.shared.synchrony.contacts() && !experiment.simulated) return;  // it scales its own
  const Statistics statistics =
      needs_statistics(config.shared.objective) ? statistics_of(data) : Statistics();
  if (has_portrait(config.shared, data)) experiment.study.all = portrait_of(data, statistics);
  scale_columns(config, experiment, statistics);
}

// CommonRows scales the share later.
void read_share_of(std::uint32_t self, const Config& config, Experiment& experiment) {
  experiment.data = read_outline(config, experiment);
  require_labels(config, experiment);
  assign_rows(experiment, config.shared);
  experiment.outline = std::move(experiment.data);
  experiment.data = read_share(config, experiment, experiment.rows[self]);
}

std::optional<Model> start_model(const std::string& file) {
  if (file.empty()) return std::nullopt;
  try {
    if (auto bare = read_bare_model(file)) return bare;
    return load_model(file);
  } catch (const RunError& error) {
    throw ConfigError(std::string("shared.objective.start: ") + error.what());
  }
}

// The start point in the variables of this run.
void set_start(const Config& config, const Experiment& experiment, Objective& objective) {
  if (!experiment.start) return;
  std::vector<double> x(objective.dimension());
  if (objective.precision() == STARLING_FLOAT64) {
    objective.initial(x.data());
  } else {
    std::vector<float> narrow(x.size());
    objective.initial(narrow.data());
    std::copy(narrow.begin(), narrow.end(), x.begin());
  }
  if (experiment.start->objective.empty())
    start_from_bare(*experiment.start, config.shared.objective, experiment.data, x);
  else
    start_from(*experiment.start, config, experiment.data, x);
  objective.start_at(std::move(x));
}

Experiment experiment_of(const Config& config, std::optional<std::uint32_t> self,
                         const ProgramObjective& program) {
  const Settings& settings = config.shared;
  const DataStore store(config.local.data_store);  // refuses a wrong folder, also without data
  const auto readers_of_parquet = IdleChildren::of_this_thread();  // serve all passes
  Experiment experiment;
  experiment.simulated = !self;
  if (!program.program) experiment.team = std::make_shared<Team>(threads_of(config, self));
  // One process for all nodes treats the removed ones like any other that is missing.
  use_book(experiment, settings, self ? book_of(config) : Book{settings.topology.nodes, {}});
  experiment.objective = find_objective(settings.objective.kind);
  const bool in_program = program.table || settings.objective.kind == "program";
  experiment.table = in_program ? program.table : &table_of(config, *experiment.objective);
  experiment.program = program.program;
  const DataUse use = experiment.objective->data;
  const Reading reading = reading_of_a_node(config);
  const bool own = experiment.has_own_files = reading == Reading::own;
  experiment.by_rows = use == DataUse::rows ||
                       (use == DataUse::rows_if_given && (own || !settings.objective.data.empty()));
  if (own) {
    read_own_files(config, experiment, self);
  } else if (self && reading == Reading::share) {
    read_share_of(*self, config, experiment);
  } else if (!settings.objective.data.empty()) {
    read_common_rows(config, experiment);
  }
  require_labels(config, experiment);
  if (const std::string hint = scale_hint(experiment, settings.objective); !hint.empty())
    experiment.data.notes.push_back(named_warning("unscaled_columns", hint));
  if (!in_program && experiment.objective->vtable && config.local.device != "cpu" &&
      is_default(config, "shared.precision"))
    if (std::string slow = slow_float64_warning(device_of(config, experiment, self.value_or(0)));
        !slow.empty())
      experiment.data.notes.push_back(std::move(slow));
  require_test_file(config, experiment, self.value_or(0));
  experiment.start = start_model(settings.objective.start);
  if (experiment.start && experiment.start->objective.empty())
    experiment.data.notes.push_back(named_warning(
        "bare_start",
        "shared.objective.start has only x: the run assumes the same columns, classes and scale"));
  assign_rows(experiment, settings);
  const bool intercept =
      experiment.outline ? has_intercept(settings.objective) : experiment.data.intercept;
  if (intercept && experiment.objective->classifies)
    experiment.classes = std::make_shared<ClassPresence>(
        classes_in(experiment.outline ? *experiment.outline : experiment.data, experiment.rows));
  if (moves_rows(settings)) refuse_unless_movable(experiment, settings);
  experiment.weights = settings.objective.weighting == "nodes"
                           ? std::vector<double>(experiment.nodes(), 1.0)
                           : experiment.samples;
  return experiment;
}

// Every member knows the seed, so only a simulation may take its noise from it.
NoiseSource noise_source(const Experiment& experiment, std::uint64_t seed, std::uint32_t node) {
  if (!experiment.simulated)
    return [ledger = experiment.ledger](std::uint64_t, std::span<std::uint64_t> words) {
      if (ledger) ledger->count_gradient();
      secret_random(std::as_writable_bytes(words));
    };
  return [=](std::uint64_t draw, std::span<std::uint64_t> words) {
    RandomStream stream(seed, Purpose::privacy, node, static_cast<std::uint32_t>(draw));
    for (std::uint64_t& word : words) word = stream.bits();
  };
}

std::unique_ptr<LocalObjective> objective_over(const Config& config, const Experiment& experiment,
                                               std::uint32_t node, Dataset rows) {
  auto local = std::make_unique<LocalObjective>();
  if (!experiment.program)
    local->team = std::make_unique<Team>(
        threads_of(config, experiment.simulated ? std::nullopt : std::optional(node)));
  ProgramRequest request{};
  request.abi = STARLING_OBJECTIVE_ABI;
  request.node = node;
  request.nodes = experiment.nodes();
  request.precision =
      config.shared.precision == Precision::float32 ? STARLING_FLOAT32 : STARLING_FLOAT64;
  request.config = config.shared.objective.config.c_str();
  if (rows.rows() > 0) {
    local->shard = std::move(rows);
    if (config.shared.attack.kind == "label_flip" && config.shared.attack.by(node))
      flip_labels(local->shard);
    if (local->shard.fold.empty()) deal_folds_of(config, node, local->shard);
    local->view = local->shard.view();
  }
  request.data = &local->view;
  const std::string local_keys = nlohmann::json{
      {"device", device_of(config, experiment, node)},
      {"tensor_cores", config.local.tensor_cores},
      {"threads", config.local.threads},
      {"solver",
       config.local.solver}}.dump();
  request.local = local_keys.c_str();
  request.program = experiment.program;
  // The constants cost many passes. After a switch, auto may take an algorithm that needs them.
  const bool needs_constants = is_auto(config, "shared.algorithm.kind")
                                   ? !is_exact_fit(config.shared)
                                   : !ends_by_itself(config.shared);
  try {
    local->objective = std::make_unique<Objective>(*experiment.table, request, needs_constants);
  } catch (const ObjectiveError& error) {
    throw ConfigError(with_full_keys(error.what()));
  }
  set_start(config, experiment, *local->objective);
  local->objective->set_lost_digits(local->shard.lost_digits);
  const bool has_cells = !config.local.data.empty();  // also an array may have rare columns
  local->objective->set_cell_limits({std::max(config.local.min_rows, kLeastSiteRows),
                                     std::max(config.local.min_level_rows, kLeastCellRows),
                                     has_cells});
  if (experiment.objective->loss_curvature > 0 && config.local.device == "cpu" &&
      config.local.data_store.empty())
    local->objective->allow_copies();
  local->objective->set_test_rows(test_rows_of(config, experiment, node, *local));
  if (const Settings& s = config.shared; s.privacy.on())
    local->objective->make_private({s.privacy, noise_source(experiment, s.seed, node)});
  require_hessian(config.shared, *local->objective);
  if (const AlgorithmEntry* const algorithm = find_algorithm(config.shared.algorithm.kind);
      algorithm && algorithm->needs_hessian() && !config.shared.algorithm.by_size)
    require_memory_for_newton(config.shared.algorithm.kind, local->objective->dimension(),
                              experiment.simulated ? experiment.nodes() : 1);
  if (config.shared.stop.relative_error > 0 && !local->objective->has_optimum())
    throw ConfigError(shown(config, "shared.stop.relative_error") + "the optimum of " +
                      config.shared.objective.kind + " is unknown; use shared.stop.gradient_norm");
  if (config.shared.algorithm.batch > 0 && !local->objective->has_stochastic_gradient())
    throw ConfigError("shared.algorithm.batch = " + std::to_string(config.shared.algorithm.batch) +
                      ": " + config.shared.objective.kind +
                      " does not support mini-batches; use 0");
  execution::measure_rows(config.shared, *local->objective);
  return local;
}

}  // namespace

Experiment make_experiment(const Config& config, std::optional<std::uint32_t> self,
                           const ProgramObjective& program) {
  // At a later load, as when a cluster grows, the process has results to save.
  static std::atomic<bool> loaded = false;
  std::optional<EndOnSignal> loading;
  if (!loaded.exchange(true)) loading.emplace();
  return explain_bad_alloc(config, [&] { return experiment_of(config, self, program); });
}

void use_book(Experiment& experiment, const Settings& settings, const Book& book) {
  const std::vector<NodeId> listed = book.listed();
  ConfiguredTopology topology =
      experiment.simulated && book.ids == settings.topology.nodes && book.removed.empty()
          ? topology_without_connections(settings.topology)
          : configured_topology(settings.topology, listed);
  Mixing mixing;
  mixing.schedule = experiment.schedule = std::move(topology.schedule);
  mixing.matrix.graph = std::move(topology.graph);
  if (!settings.synchrony.contacts()) require_runnable(settings, mixing);
  experiment.graph = graph_by_id(mixing.matrix.graph, listed, book.ids);
  experiment.removed = book.removed;
}

ClassPresence classes_in(const Dataset& data, std::span<const std::vector<std::uint64_t>> rows) {
  std::vector has(rows.size(), std::vector<bool>(data.classes));
  for (std::size_t node = 0; node < rows.size(); ++node)
    for (const std::uint64_t row : rows[node])  // a share of trials has both classes
      for (const double label : {std::floor(data.label[row]), std::ceil(data.label[row])})
        has[node][static_cast<std::size_t>(label)] = true;
  return {data.class_names, std::move(has)};
}

bool misses_data_of(const Config& config, std::uint32_t node) {
  if (is_open(config)) return false;  // it expects nobody
  return config.local.data.empty() || !std::ranges::binary_search(book_of(config).removed, node);
}

void scale_columns(const Config& config, Experiment& experiment, Statistics statistics) {
  const ObjectiveSettings& settings = config.shared.objective;
  if (experiment.objective->has_two_classes()) {
    require_two_classes(experiment.data, settings.kind);
    if (settings.event.empty()) note_event(experiment.data);
  }
  if (const auto& all = experiment.study.all; experiment.objective->survival && all &&
                                              !all->census.codes.empty() &&
                                              all->census.label.sum == 0)
    throw ConfigError("cox: no row has an event in the label " +
                      double_quoted(label_of(experiment.data)) +
                      "; check shared.objective.label and shared.objective.event");
  if (!settings.intercept && settings.scale == "standardize" && !experiment.objective->classifies)
    experiment.data.notes.push_back(named_warning(
        "no_intercept",
        "intercept = false with centered columns cannot fit the mean of the labels: set intercept "
        "= true unless that mean is 0"));
  scale_columns(config, experiment, std::move(statistics), experiment.data);
}

void scale_columns(const Config& config, const Experiment& experiment, Statistics statistics,
                   Dataset& rows) {
  const auto& all = experiment.study.all;
  if (may_blur_scaling(config.shared) && all)
    return scale_like(config, experiment, Concealment(rows, *all).blurred(statistics), rows);
  scale_like(config, experiment, std::move(statistics), rows);
}

void scale_like(const Config& config, const Experiment& experiment, Statistics statistics,
                Dataset& rows) {
  const ObjectiveSettings& settings = config.shared.objective;
  const bool intercept = has_intercept(settings);
  const bool knows_l2 = intercept && !settings.chooses_penalty();
  data::scale_columns(rows, std::move(statistics), settings.scale, intercept,
                      knows_l2 ? settings.l2 / experiment.objective->loss_curvature : 0);
}

void deal_folds_of(const Config& config, std::uint32_t node, Dataset& rows) {
  const ObjectiveSettings& settings = config.shared.objective;
  if (settings.chooses_penalty() && settings.folds > 1)
    deal_folds(rows, settings.folds, config.shared.seed << 32 | node);
}

void require_public_classes(const Config& config, const Dataset& rows, std::uint32_t node) {
  if (!config.local.data.empty() && table_options(config.shared.objective).classes.empty())
    refuse_identifier_as_label(rows, node);
}

std::string with_id(std::string text, std::uint32_t node) {
  constexpr std::string_view kId = "{id}";
  if (const auto at = text.find(kId); at != text.npos)
    text.replace(at, kId.size(), std::to_string(node));
  return text;
}

std::string own_data_file(const Config& config, std::uint32_t node) {
  return with_id(config.local.data, node);
}

bool moves_rows(const Settings& settings) {
  return settings.membership.on_death == "adopt" || settings.synchrony.balances_rows();
}

void release_rows(const Config& config, Experiment& experiment) {
  if (!moves_rows(config.shared)) experiment.data.forget_rows();
}

std::unique_ptr<LocalObjective> make_objective(const Config& config, const Experiment& experiment,
                                               std::uint32_t node) {
  return make_objective(config, experiment, node, experiment.rows[node]);
}

std::unique_ptr<LocalObjective> make_objective(const Config& config, const Experiment& experiment,
                                               std::uint32_t node,
                                               std::span<const std::uint64_t> rows) {
  return explain_bad_alloc(config, [&] {
    return objective_over(config, experiment, node,
                          experiment.data.rows() == 0 ? Dataset()
                          : experiment.rows_at        ? experiment.rows_at(rows)
                                                      : experiment.data.subset(rows));
  });
}

std::unique_ptr<LocalObjective> make_objective_of_parts(const Config& config,
                                                        const Experiment& experiment,
                                                        std::uint32_t node,
                                                        std::span<const NodeId> owners) {
  return explain_bad_alloc(config, [&] {
    const Dataset rows = experiment.parts_of(owners);
    return objective_over(config, experiment, node, rows.subset(consecutive_rows(0, rows.rows())));
  });
}

}  // namespace starling::experiment
