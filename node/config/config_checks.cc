#include <algorithm>
#include <cstdlib>
#include "consensus/algorithms/registry.h"
#include "consensus/execution/requirements.h"
#include "consensus/objectives/objective.h"
#include "consensus/program/penalty_list.h"
#include "consensus/robust/aggregator.h"
#include "node/config/automatic_values.h"
#include "node/config/config.h"
#include "node/config/device_name.h"
#include "node/config/open_job.h"
#include "node/config/options.h"

namespace starling::config {
namespace {

// Each node has rows that no other node sees.
void check_own_data(const Config& config, DataUse use) {
  const Settings& s = config.shared;
  const auto refuse = [&](const std::string& key, const std::string& why) {
    throw ConfigError(shown(config, key) + "with local.data, " + why);
  };
  if (use == DataUse::none || use == DataUse::vectors)
    refuse("shared.objective.kind", "use an objective that reads rows");
  if (!s.objective.data.empty())
    refuse("shared.objective.data", "there is no common file; remove one of the two keys");
  if (s.objective.partition != "iid")
    refuse("shared.objective.partition", "there is no common file to divide; remove this key");
  if (s.membership.on_death == "adopt")
    refuse("shared.membership.on_death", "the rows of a host stay on that host; remove this key");
  if (s.synchrony.balances_rows())
    refuse("shared.synchrony.balance", "the rows of a host stay on that host; use \"none\"");
  if (s.mixing.robust() && needs_statistics(s.objective))
    refuse("shared.mixing.aggregator",
           "one Byzantine host could shift the common means of the columns; set "
           "shared.objective.intercept = false, scale = \"none\" and no missing = \"mean\" or "
           "weights");
}

void check_study(const Config& config) {
  const ObjectiveSettings& o = config.shared.objective;
  const auto refuse_if = [&](bool conflict, const std::string& key, const std::string& why) {
    if (conflict) throw ConfigError(shown(config, key) + why);
  };
  const bool cox = find_objective(o.kind)->survival;
  if (cox && o.time.empty())
    throw ConfigError(
        "shared.objective.time is missing: cox needs the column with the time of the event, or of "
        "the end of observation");
  refuse_if(cox && o.site_effects, "shared.objective.site_effects",
            "in a Cox model, each site already has its own baseline hazard; remove this key");
  refuse_if(cox && !o.classes.empty(), "shared.objective.classes",
            "a Cox model has no classes; shared.objective.event names the label of an event");
  refuse_if(cox && config.shared.synchrony.balances_rows(), "shared.synchrony.balance",
            "the rows of a stratum must stay together; use \"none\"");
  refuse_if(!o.trials.empty() && !(o.event.empty() && o.classes.empty()), "shared.objective.trials",
            "the label counts successes; remove shared.objective.event and classes");
  refuse_if(o.errors == "quasi" && o.kind != "poisson" && o.trials.empty(),
            "shared.objective.errors",
            "only counts have a dispersion: poisson, or logistic with trials; use \"robust\"");
  refuse_if(!o.cluster.empty() && (o.errors == "model" || o.errors == "quasi"),
            "shared.objective.errors", "shared.objective.cluster needs \"robust\"");
  if (o.kind == "huber" && !config.values.contains("shared.objective.delta"))
    throw ConfigError(
        "shared.objective.delta is missing: huber counts larger errors linearly; set it to about "
        "1.35 times a usual error, in the unit of the label");
  refuse_if(!o.class_weights.empty() && !o.trials.empty(), "shared.objective.class_weights",
            "a row with trials has both classes; remove one of the two keys");
}

void check_penalties(const Config& config) {
  const ObjectiveSettings& o = config.shared.objective;
  const auto refuse_if = [&](bool conflict, const std::string& key, const char* why) {
    if (conflict) throw ConfigError(shown(config, "shared.objective." + key) + why);
  };
  refuse_if(!o.chooses_penalty() && config.values.contains("shared.objective.folds"), "folds",
            "has no effect unless l1 or l2 is a list or \"auto\"");
  if (!o.chooses_penalty()) return;
  const std::string key = o.l1_path.empty() ? "l2" : "l1";
  const ObjectiveEntry& objective = *find_objective(o.kind);
  refuse_if(objective.loss_curvature == 0 || objective.survival, key,
            "only linear models other than cox choose their penalty; give one number");
  refuse_if(config.shared.synchrony.contacts(), key,
            "the mode \"contacts\" cannot choose a penalty; give one number");
  const auto l1 = PenaltyList::of(o.l1_path), l2 = PenaltyList::of(o.l2_path);
  refuse_if(
      l1 && l2 && (l1->is_auto != l2->is_auto || l1->values.size() != l2->values.size()), key,
      "the values of l1 and l2 form pairs; give two lists of equal length, \"auto\" for both, "
      "or one number for either");
}

void check_objective(const Config& config) {
  const ObjectiveSettings& o = config.shared.objective;
  const std::string data = "shared.objective.data";
  const DataUse use = find_objective(o.kind)->data;
  const bool own = !config.local.data.empty();
  if (use == DataUse::rows && o.data.empty() && !own)
    throw ConfigError(data + " is missing: " + o.kind +
                      " needs the path of a data file, or local.data if each node has its own");
  if (own) check_own_data(config, use);
  for (const auto& [key, given] :
       {std::pair("shared.objective.site_effects", o.site_effects),
        std::pair("local.min_rows", config.local.min_rows > 0),
        std::pair("local.min_level_rows", config.local.min_level_rows > 0)})
    if (given && !own) throw ConfigError(shown(config, key) + "has no effect without local.data");
  if (!o.offset.empty() && !o.exposure.empty())
    throw ConfigError(shown(config, "shared.objective.exposure") +
                      "its logarithm is the offset; remove this key or shared.objective.offset");
  if (use == DataUse::none && !o.data.empty())
    throw ConfigError(shown(config, data) + o.kind + " reads no data");
  if (o.kind == "plugin" && o.library.empty())
    throw ConfigError("shared.objective.library is missing: set the path of your shared library");
  if (o.data.empty() && !o.labels.empty())
    throw ConfigError(shown(config, "shared.objective.labels") + data + " is missing");
  if (config.shared.attack.kind == "label_flip" && !find_objective(o.kind)->classifies)
    throw ConfigError("shared.attack.kind = \"label_flip\": " + o.kind +
                      " has no classes; use logistic or softmax");
}

// A program makes its own steps, and only it knows their objective.
void check_program(const Config& config) {
  const Settings& s = config.shared;
  if (s.objective.kind != "program") return;
  Config defaults;
  for (const Option& option : option_table(defaults, "program")) {
    const bool steps =
        option.key.starts_with("shared.optimizer.") ||
        option.key.starts_with("shared.step_schedule.") ||
        (option.key.starts_with("shared.algorithm.") && option.key != "shared.algorithm.kind");
    const bool target = option.key == "shared.stop.gradient_norm" ||
                        option.key == "shared.stop.relative_error" ||
                        option.key == "shared.stop.check_every";
    if ((steps || target) && config.values.at(option.key).text != option.standard)
      throw ConfigError(shown(config, option.key) +
                        (steps ? "your program makes its own steps; remove this key"
                               : "your program computes its own gradients; use shared.stop.steps "
                                 "or seconds, or close the node"));
  }
  std::string algorithms;
  for (const AlgorithmEntry& entry : all_algorithms())
    if (entry.local_steps) algorithms += (algorithms.empty() ? "" : ", ") + std::string(entry.name);
  if (!find_algorithm(s.algorithm.kind)->local_steps)
    throw ConfigError(shown(config, "shared.algorithm.kind") +
                      "needs gradients, but your program makes its own steps; use one of " +
                      algorithms);
  const AggregatorEntry* const aggregator = find_aggregator(s.mixing.aggregator);
  if (aggregator && aggregator->reads_loss)
    throw ConfigError(shown(config, "shared.mixing.aggregator") +
                      "evaluates the objective, which only your program knows; use another rule");
}

// Rows move to another node only if this saves time and everything else stays correct.
void check_balance(const Config& config) {
  const Settings& s = config.shared;
  if (!s.synchrony.balances_rows()) return;
  const auto refuse_if = [&](bool conflict, const std::string& key, const std::string& why) {
    if (conflict)
      throw ConfigError(shown(config, key) + "with shared.synchrony.balance = \"speed\", " + why);
  };
  refuse_if(s.algorithm.batch > 0, "shared.algorithm.batch",
            "a mini-batch takes as long with fewer rows; use 0");
  refuse_if(s.membership.checkpoint_every > 0, "shared.membership.checkpoint_every",
            "a checkpoint holds only for one division of the rows; use 0");
  refuse_if(s.stop.relative_error > 0, "shared.stop.relative_error",
            "each division of the rows has another start; use shared.stop.gradient_norm");
  refuse_if(s.mixing.robust(), "shared.mixing.aggregator",
            "a Byzantine node could take all rows; use \"none\"");
  refuse_if(s.attack.kind != "none", "shared.attack.kind",
            "a Byzantine node could take all rows; use \"none\"");
}

// A solver other than "gradient" takes steps of single rows, which excludes many settings.
void check_solver(const Config& config) {
  const Settings& s = config.shared;
  if (config.local.solver == "gradient") return;
  const auto require = [&](bool met, const std::string& key, const std::string& expected) {
    if (!met)
      throw ConfigError(shown(config, key) + "expected " + expected + " with local.solver = \"" +
                        config.local.solver + "\"");
  };
  require(config.local.device == "cpu", "local.device", "\"cpu\"");
  const std::string& kind = s.objective.kind;
  require(kind == "logistic" || kind == "least_squares" || kind == "softmax",
          "shared.objective.kind", "logistic, least_squares or softmax");
  require(s.objective.offset.empty(), "shared.objective.offset", "no offset");
  require(s.objective.weights.empty(), "shared.objective.weights", "no weights");
  require(s.objective.trials.empty(), "shared.objective.trials", "no trials");
  require(s.objective.class_weights.empty(), "shared.objective.class_weights", "no weights");
  std::string algorithms;
  for (const AlgorithmEntry& entry : all_algorithms())
    if (entry.local_steps) algorithms += (algorithms.empty() ? "" : ", ") + std::string(entry.name);
  require(find_algorithm(s.algorithm.kind)->local_steps, "shared.algorithm.kind",
          "an algorithm with local steps (" + algorithms + ")");
  require(s.algorithm.batch > 0, "shared.algorithm.batch", "a number of rows > 0");
  require(s.algorithm.step_size > 0, "shared.algorithm.step_size", "a number > 0");
  require(s.optimizer.kind == "sgd", "shared.optimizer.kind", "\"sgd\"");
  require(s.optimizer.weight_decay == 0, "shared.optimizer.weight_decay", "0");
  require(s.optimizer.clip_norm == 0, "shared.optimizer.clip_norm", "0");
  require(s.optimizer.clip_value == 0, "shared.optimizer.clip_value", "0");
}

// Nothing that follows from the rows may leave a node without noise.
void check_privacy(const Config& config) {
  const Settings& s = config.shared;
  if (!s.privacy.on()) {
    for (const auto& [key, given] :
         {std::pair("clip", s.privacy.clip != PrivacySettings().clip),
          std::pair("delta", s.privacy.delta != PrivacySettings().delta)})
      if (given)
        throw ConfigError(shown(config, std::string("shared.privacy.") + key) +
                          "has no effect without shared.privacy.noise");
    return;
  }
  const auto refuse_if = [&](bool conflict, const std::string& key, const std::string& why) {
    if (conflict) throw ConfigError(shown(config, key) + "with shared.privacy.noise, " + why);
  };
  const ObjectiveSettings& o = s.objective;
  const std::string means = "the means of the columns would reveal rows; ";
  const std::string checks = "the checks would reveal exact gradients; use shared.stop.steps";
  const AggregatorEntry* const rule = find_aggregator(s.mixing.aggregator);
  const auto dropout = config.values.find("shared.objective.dropout");
  refuse_if(find_objective(o.kind)->data != DataUse::rows, "shared.objective.kind",
            "use a built-in objective that reads rows");
  refuse_if(has_intercept(o), "shared.objective.intercept",
            means + "use false, and add a column of ones");
  refuse_if(o.scale == "standardize", "shared.objective.scale",
            means + "use \"unit_rows\" or \"max:V\"");
  refuse_if(!o.weights.empty(), "shared.objective.weights", means + "remove this key");
  refuse_if(!o.trials.empty(), "shared.objective.trials", means + "remove this key");
  refuse_if(o.missing == "mean", "shared.objective.missing", means + "use \"drop\"");
  refuse_if(dropout != config.values.end() && std::atof(dropout->second.text.c_str()) > 0,
            "shared.objective.dropout", "a row would always lose the same units; use 0");
  refuse_if(s.algorithm.batch == 0, "shared.algorithm.batch",
            "set the mean number of rows in a gradient");
  refuse_if(s.algorithm.step_size == 0, "shared.algorithm.step_size",
            "the smoothness would reveal rows; set a number");
  refuse_if(s.stop.gradient_norm > 0, "shared.stop.gradient_norm", checks);
  refuse_if(s.stop.check_every > 0, "shared.stop.check_every", checks);
  refuse_if(rule && rule->reads_loss, "shared.mixing.aggregator",
            "the loss would reveal rows; use another rule");
  refuse_if(s.membership.on_death == "adopt", "shared.membership.on_death",
            "each row must stay on one node; remove this key");
  refuse_if(config.local.solver != "gradient", "local.solver", "use \"gradient\"");
  const auto normalization = config.values.find("shared.objective.normalization");
  refuse_if(normalization != config.values.end() && normalization->second.text == "local",
            "shared.objective.normalization",
            "the model would have exact statistics of the rows; use \"gossip\" or \"none\"");
  if (find_objective(o.kind)->classifies &&
      o.classes.find_first_not_of(" \t\r\n,") == o.classes.npos)
    throw ConfigError(
        "shared.objective.classes is missing: with shared.privacy.noise, a rare label would reveal "
        "its row; list all classes");
}

void check_device(const Config& config) {
  const LocalSettings& l = config.local;
  const Settings& s = config.shared;
  require_device_name(l.device);
  if (l.device != "cpu" && s.optimizer.kind == "lbfgs" &&
      find_algorithm(s.algorithm.kind)->local_steps)
    throw ConfigError(shown(config, "local.device") + "the device computes the steps of " +
                      s.algorithm.kind +
                      " itself and does not support shared.optimizer.kind = \"lbfgs\"");
  if (l.tensor_cores == "none") return;
  if (l.device == "cpu")
    throw ConfigError(shown(config, "local.tensor_cores") +
                      "local.device = \"cpu\" has no tensor cores; use \"none\"");
  if (s.precision != Precision::float32)
    throw ConfigError(shown(config, "local.tensor_cores") +
                      "needs shared.precision = \"float32\", not \"float64\"");
}

}  // namespace

void complete_settings(Config& config) {
  check_objective(config);
  check_penalties(config);
  check_study(config);
  resolve_automatic_values(config);
  const Settings& s = config.shared;
  if (config.local.grace > config.local.grace_max)
    throw ConfigError(shown(config, "local.grace") + "must be at most local.grace_max = " +
                      config.values.at("local.grace_max").toml);
  if (s.membership.resume == "exact" && s.membership.checkpoint_every == 0)
    throw ConfigError(shown(config, "shared.membership.resume") +
                      "needs shared.membership.checkpoint_every > 0");
  if (s.membership.min_nodes > s.topology.nodes && !is_open(config))
    throw ConfigError(shown(config, "shared.membership.min_nodes") + "the run has only " +
                      std::to_string(s.topology.nodes) + " nodes");
  const AggregatorEntry* const aggregator = find_aggregator(s.mixing.aggregator);
  if (s.mixing.radius > 0 && (!aggregator || !aggregator->reads_radius))
    throw ConfigError(shown(config, "shared.mixing.radius") +
                      "only shared.mixing.aggregator = \"centered_clipping\" reads it, not \"" +
                      s.mixing.aggregator + "\"");
  const CompressionSettings standard;
  const CompressionSettings& compression = s.compression;
  const char* const unread = compression.on()                      ? nullptr
                             : compression.bits != standard.bits   ? "bits"
                             : compression.keep != standard.keep   ? "keep"
                             : compression.gamma != standard.gamma ? "gamma"
                                                                   : nullptr;
  if (unread)
    throw ConfigError(shown(config, "shared.compression." + std::string(unread)) +
                      "has no effect without shared.compression.codec");
  if (s.chunk % 64 != 0)
    throw ConfigError(shown(config, "shared.chunk") + "must be a multiple of 64");
  check_device(config);
  if (std::holds_alternative<ContactsPlan>(config.plan)) return;  // it has refused the other keys
  check_program(config);
  check_solver(config);
  check_balance(config);
  check_privacy(config);
  if (find_algorithm(s.algorithm.kind)->needs_inputs && s.objective.kind != "vectors")
    throw ConfigError(shown(config, "shared.algorithm.kind") +
                      "averages given vectors; use shared.objective.kind = \"vectors\", not \"" +
                      s.objective.kind + "\"");
}

}  // namespace starling::config
