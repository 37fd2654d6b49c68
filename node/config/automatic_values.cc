#include "node/config/automatic_values.h"

#include <limits>
#include <utility>

#include "consensus/execution/automatic_algorithm.h"
#include "consensus/execution/requirements.h"
#include "node/config/configured_graph.h"
#include "node/config/contacts.h"
#include "node/config/in_place.h"
#include "node/config/open_job.h"
#include "node/config/options.h"
#include "topology/text.h"

namespace starling::config {

namespace {

// A graph comes from a file or from a kind, which has the other parameters.
void complete_topology(Config& config) {
  TopologySettings& t = config.shared.topology;
  const std::string section = "shared.topology.";
  if (!t.file.empty()) {
    const bool overrides = config.values.at(section + "file").origin == "--set";
    for (const char* name : kKeysOfKinds) {
      const auto given = config.values.find(section + name);
      if (given == config.values.end() || given->second.origin == "default") continue;
      if (!overrides || given->second.origin == "--set")
        throw ConfigError(printable(given->second.origin) + ": " + shown(config, section + name) +
                          "cannot be used together with shared.topology.file = " +
                          toml_quoted(printable(t.file)) + "; remove one of them");
      config.values.erase(given);
    }
    t.kind.clear();
    t.graphs.clear();
    config.values.erase(section + "kind");
  }
  // A ring spreads pairwise transfers too slowly, and two slow neighbors would isolate a node.
  if (t.file.empty() && config.shared.synchrony.pairwise() &&
      config.values.at(section + "kind").origin == "default") {
    t.kind = "exponential";
    note_value(config, section + "kind", t.kind, "pairwise gossip");
  }
  ConfiguredTopology topology;
  if (t.nodes == 0 || !t.file.empty() || !t.graphs.empty()) topology = configured_topology(t);
  config.warnings.insert(config.warnings.end(), topology.notes.begin(), topology.notes.end());
  if (t.nodes == 0) {
    t.nodes = topology.graph.nodes();
    const std::string nodes = std::to_string(t.nodes);
    config.values[section + "nodes"] = {nodes, "the graph", nodes};
  }
  read_edge_weights(t);
}

// A target may need many steps, as the data decide how many.
void complete_steps(Config& config) {
  ConfigValue& steps = config.values.at("shared.stop.steps");
  StopSettings& stop = config.shared.stop;
  // Gossip that the user has not named makes all the steps that the user has named.
  stop.uses_whole_budget = is_auto(config, "shared.algorithm.kind") &&
                           !is_exact_fit(config.shared) && !stop.names_target() &&
                           steps.text != "auto";
  if (steps.text != "auto") return;
  if (config.shared.objective.kind == "program") {  // it ends when the program closes it
    config.shared.stop.steps = std::numeric_limits<std::uint64_t>::max();
    return;
  }
  const bool has_own_end = ends_by_itself(config.shared) && !stop.uses_whole_budget;
  if (has_own_end || stop.gradient_norm > 0) stop.steps = kMostFitSteps;
  stop.to_optimum = ends_by_itself(config.shared) ? has_own_end : confirms(config.shared);
  if (stop.to_optimum) return;  // the word stays: a number is a budget of the user
  steps.text = steps.toml = std::to_string(config.shared.stop.steps);
}

// A network has no smoothness from which a step size follows, and no scaling of its own. Noise and
// robust rules exclude sums of the columns.
void complete_network(Config& config) {
  Settings& s = config.shared;
  const ObjectiveEntry& objective = *find_objective(s.objective.kind);
  if (objective.data != DataUse::rows || objective.loss_curvature > 0) return;
  const auto prefer = [&](const std::string& key, std::string& member, const char* value) {
    if (config.values.at(key).origin != "default") return;
    member = value;
    note_value(config, key, member, s.objective.kind);
  };
  if (s.algorithm.step_size == 0 && (s.algorithm.kind == "auto" || s.algorithm.kind == "gossip"))
    prefer("shared.optimizer.kind", s.optimizer.kind, "adam");
  if (s.objective.kind == "mlp" && !s.privacy.on() && !s.mixing.robust())
    prefer("shared.objective.scale", s.objective.scale, "auto");
}

// Replaces algorithm.kind = "auto" or "gossip". config.values keeps the word for the comparison.
void choose_algorithm(Config& config) {
  AlgorithmSettings& algorithm = config.shared.algorithm;
  if (algorithm.kind != "auto" && algorithm.kind != "gossip") return;
  ConfiguredTopology topology = topology_without_connections(config.shared.topology);
  Mixing mixing;
  mixing.matrix.graph = std::move(topology.graph);
  mixing.schedule = std::move(topology.schedule);
  AlgorithmChoice choice = automatic_algorithm(config.shared, mixing);
  algorithm.kind = std::move(choice.kind);
  algorithm.why = std::move(choice.reason);
  algorithm.by_size = uses_sums(config.shared);
}

// Replaces synchrony.mode = "auto", as above. With patience 2, nothing changes unless a node takes
// twice as long as half of the others.
void choose_synchrony(Config& config) {
  if (!is_auto(config, "shared.synchrony.mode")) return;
  SynchronySettings& synchrony = config.shared.synchrony;
  synchrony.mode = "ssp";
  if (config.values.at("shared.synchrony.patience").origin == "default") synchrony.patience = 2;
  if (config.shared.algorithm.adapts_local_steps ||
      synchrony_refusal(config.shared, *find_algorithm(config.shared.algorithm.kind)))
    synchrony.mode = "bsp";
}

// A program decides itself what a lost host means, and a generated objective has no rows. In an
// open job, each host reads all of a common file.
void choose_on_death(Config& config) {
  Settings& s = config.shared;
  if (s.membership.on_death != "auto") return;
  const ObjectiveEntry& objective = *find_objective(s.objective.kind);
  const bool has_common_rows = !s.objective.data.empty() && objective.data != DataUse::vectors;
  const bool is_generated = objective.vtable && objective.data == DataUse::none;
  if (s.objective.kind == "program" || is_generated || (has_common_rows && is_open(config)))
    s.membership.on_death = "drop";
  else if (has_common_rows && s.objective.weighting == "samples" && !s.privacy.on() &&
           !s.mixing.robust() && !s.synchrony.contacts())
    s.membership.on_death = "adopt";
}

// What else pairwise gossip excludes for a built-in algorithm, beside the limits of its MixingWay.
std::optional<std::string> obstacle_for_algorithm(const Config& config) {
  const Settings& s = config.shared;
  if (s.stop.relative_error > 0) return "shared.stop.relative_error";
  if (!needs_all_links(configured_topology(s.topology).schedule.get())) return std::nullopt;
  return s.topology.file.empty() ? "shared.topology.kind" : "shared.topology.file";
}

void check_pairwise(const Config& config) {
  const Settings& s = config.shared;
  if (!config.shared.synchrony.pairwise()) return;
  const bool is_program = s.objective.kind == "program";
  if (!is_program && !config.sources.program.empty())
    throw ConfigError(shown(config, "shared.synchrony.mode") +
                      "cannot find the minimum of a function; use \"async\"");
  const auto refuse = [&](const std::string& key, const std::string& why) {
    throw ConfigError(shown(config, key) +
                      "does not work with shared.synchrony.mode = \"pairwise\"" + why);
  };
  const std::string one_transfer = ": a mix is one transfer with one neighbor; use ";
  const std::string own_models = ": it needs one model on all nodes; use ";
  const std::string way = s.mixing.acceleration;
  if (s.outer.kind != "none") refuse("shared.outer.kind", own_models + "\"none\"");
  if (s.mixing.steps > 1) refuse("shared.mixing.steps", one_transfer + "1");
  if (way != "auto" && way != "none")
    refuse("shared.mixing.acceleration", one_transfer + "\"auto\"");
  if (s.membership.resume == "exact")
    refuse("shared.membership.resume", ": the nodes have no common step; use \"warm\"");
  if (const auto key = is_program ? why_not_in_place(s) : obstacle_for_algorithm(config))
    refuse(*key, *key == "shared.topology.kind" || *key == "shared.topology.file"
                     ? ": a transfer goes both ways; use an undirected graph"
                     : ", which runs only plain steps of dgd_atc; remove one of them");
}

// Pairwise gossip has codecs of its own (node/engines/embedding/ways/pair/pair_codec.h).
std::string take_pair_codec(Config& config) {
  CompressionSettings& compression = config.shared.compression;
  const std::string key = "shared.compression.codec", codec = compression.codec;
  if (!config.shared.synchrony.pairwise()) {
    if (codec != "lattice") return "none";
    throw ConfigError(shown(config, key) + "needs shared.synchrony.mode = \"pairwise\"");
  }
  if (codec != "none" && codec != "lattice" && codec != "bfloat16" && codec != "float32")
    throw ConfigError(shown(config, key) +
                      "does not work with shared.synchrony.mode = \"pairwise\": it needs one model "
                      "on all nodes; use \"lattice\", \"bfloat16\" or \"float32\"");
  const CompressionSettings standard;
  const char* const unread = compression.bits != standard.bits     ? "bits"
                             : compression.keep != standard.keep   ? "keep"
                             : compression.gamma != standard.gamma ? "gamma"
                                                                   : nullptr;
  if (unread)
    throw ConfigError(shown(config, "shared.compression." + std::string(unread)) +
                      "has no effect in pairwise gossip");
  return std::exchange(compression, standard).codec;
}

// A program that mixes in place has no late gradients. Its node leaves it out of a mix instead
// (node/engines/embedding/ways/waiting_way.h).
RunPlan plan_run(Config& config) {
  SynchronySettings& synchrony = config.shared.synchrony;
  if (synchrony.contacts()) return ContactsPlan{};
  std::string pair_codec = take_pair_codec(config);
  check_pairwise(config);
  const bool has_program = !why_not_in_place(config.shared);
  if (!has_program && !synchrony.pairwise()) return AlgorithmPlan{};
  using enum ProgramPlan::Mode;
  const ProgramPlan::Mode mode = synchrony.pairwise()      ? pairwise
                                 : synchrony.parcels()     ? async
                                 : synchrony.mode == "bsp" ? bsp
                                                           : ssp;
  if (has_program) synchrony.mode = "bsp";
  return ProgramPlan{mode, std::move(pair_codec)};
}

// The owner of a matrix expects its powers.
void note_use_of_weights(Config& config) {
  const Settings& s = config.shared;
  if (s.topology.edge_weights.empty()) return;
  if (const auto use = use_of_weights(s))
    config.warnings.push_back(
        named_warning("graph", "shared.topology.weights = \"file\": " + *use));
}

// local.grace and local.grace_max are older than the limit for silence, and were limits for it.
void complete_silence_limit(Config& config) {
  LocalSettings& local = config.local;
  ConfigValue& limit = config.values.at("local.silence_limit");
  if (limit.origin != "default") return;
  const bool follows_grace = config.values.at("local.grace").origin != "default";
  if (!follows_grace && local.grace_max >= local.silence_limit) return;
  const std::string key = follows_grace ? "local.grace" : "local.grace_max";
  local.silence_limit = follows_grace ? local.grace : local.grace_max;
  limit = {config.values.at(key).toml, key, config.values.at(key).text};
}

}  // namespace

void resolve_automatic_values(Config& config) {
  complete_contacts(config);
  complete_topology(config);
  complete_network(config);
  config.plan = plan_run(config);
  choose_algorithm(config);
  complete_steps(config);
  choose_on_death(config);
  choose_synchrony(config);
  note_use_of_weights(config);
  complete_silence_limit(config);
}

}  // namespace starling::config
