#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "consensus/kernels/team.h"
#include "consensus/objectives/objective.h"
#include "consensus/program/run_parameters.h"
#include "node/config/config.h"
#include "node/data/data.h"
#include "node/data/statistics.h"
#include "node/files/model.h"
#include "node/files/privacy_ledger.h"
#include "node/shares/class_presence.h"
#include "node/shares/rows.h"
#include "node/studies/experiment/study.h"
#include "topology/schedule.h"

namespace starling::experiment {

// What follows from a configuration before a run starts. It is the same on every node and in every
// executor.
struct Experiment {
  std::shared_ptr<Team> team;                // reads the data; null: the cores belong to a program
  Graph graph;                               // all links that the run uses
  std::shared_ptr<const Schedule> schedule;  // W of each round; null: a static, undirected graph
  // Of a node's address book. They have no edge, and the schedule is that of the other nodes.
  std::vector<NodeId> removed;
  const ObjectiveEntry* objective = nullptr;
  const starling_objective_vtable* table = nullptr;  // the functions of the objective
  void* program = nullptr;                           // of ProgramRequest
  bool simulated = false;                            // one process runs all nodes
  bool by_rows = false;                              // each node gets its own rows of the data
  bool has_own_files = false;                        // Reading::own in node_rows.h
  Dataset data;  // all rows, scaled; or those of one node, which PooledRows scales
  // If `data` is one share of a common file: all rows without their values; and once the scaling is
  // known, any of them with their values.
  std::optional<Dataset> outline;
  std::function<Dataset(std::span<const std::uint64_t>)> rows_at;
  // If `data` has the parts dealt to one node: those of any nodes, once the scaling is known.
  std::function<Dataset(std::span<const NodeId>)> parts_of;
  std::vector<std::vector<std::uint64_t>> rows;  // of each node, ascending
  std::shared_ptr<const ClassPresence> classes;  // null: no classifier with an intercept
  std::vector<double> samples;                   // number of rows of each node; 1 without data
  std::vector<double> weights;                   // weight of each f_i in the global objective
  Study study;
  std::optional<Model> start;             // the model of shared.objective.start
  std::shared_ptr<PrivacyLedger> ledger;  // of a live node with privacy; else null

  std::uint32_t nodes() const { return graph.nodes(); }
};

// self    the node of this process. It may read only its own rows (node_rows.h), and PooledRows
//         scales them later. Nothing: one process for all nodes, which reads the files of all.
// Errors  ConfigError for graph, data, partition or store; SettingsError for settings that cannot
//         run on this graph; both give the key. RunError without enough memory.
Experiment make_experiment(const Config& config, std::optional<std::uint32_t> self = {},
                           const ProgramObjective& program = {});

// Gives an experiment the graph for this book.
// Errors  as make_experiment().
void use_book(Experiment& experiment, const Settings& settings, const Book& book);

// Whether a result without this node lacks data. The private rows of a removed node do not count.
bool misses_data_of(const Config& config, std::uint32_t node);

// Scales the columns of an experiment and adds an intercept, as the settings say.
void scale_columns(const Config& config, Experiment& experiment, Statistics statistics);
// The same for the parts of other nodes, and for further rows of a common file.
void scale_columns(const Config& config, const Experiment& experiment, Statistics statistics,
                   Dataset& rows);
void scale_like(const Config& config, const Experiment& experiment, Statistics statistics,
                Dataset& rows);

// If the run chooses its penalty by folds.
void deal_folds_of(const Config& config, std::uint32_t node, Dataset& rows);

// Errors  ConfigError: the labels of this host look like identifiers, and must not leave it.
void require_public_classes(const Config& config, const Dataset& rows, std::uint32_t node);

// "{id}" stands for the id of a node: in this text, and in local.data.
std::string with_id(std::string text, std::uint32_t node);
std::string own_data_file(const Config& config, std::uint32_t node);

// rows: of each node
ClassPresence classes_in(const Dataset& data, std::span<const std::vector<std::uint64_t>> rows);

// Whether a later view may give a node other rows (adoption.h).
bool moves_rows(const Settings& settings);

// Frees the rows of other nodes, unless a later view may need them. Call it when every objective of
// this process exists.
void release_rows(const Config& config, Experiment& experiment);

// f_i of one node, and the rows that it reads.
struct LocalObjective {
  std::unique_ptr<Team> team;  // null: the cores belong to a program
  Dataset shard;
  starling_data view{};
  std::unique_ptr<Objective> objective;
};
// Errors  ConfigError when the objective refuses its keys or data, or when the store is full;
//         RunError without enough memory.
std::unique_ptr<LocalObjective> make_objective(const Config& config, const Experiment& experiment,
                                               std::uint32_t node);
// The same over the given rows instead of the rows of the node.
std::unique_ptr<LocalObjective> make_objective(const Config& config, const Experiment& experiment,
                                               std::uint32_t node,
                                               std::span<const std::uint64_t> rows);
// The same over the parts that were dealt to these nodes (Experiment::parts_of).
std::unique_ptr<LocalObjective> make_objective_of_parts(const Config& config,
                                                        const Experiment& experiment,
                                                        std::uint32_t node,
                                                        std::span<const NodeId> owners);

}  // namespace starling::experiment
