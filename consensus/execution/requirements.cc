#include "consensus/execution/requirements.h"

#include "consensus/execution/automatic_algorithm.h"
#include "consensus/execution/demands.h"
#include "consensus/execution/derive_parameters.h"
#include "consensus/robust/aggregator.h"

namespace starling::execution {

namespace {

using Refusal = std::optional<std::string>;

Refusal refuse_attack(const Settings& settings) {
  const auto& nodes = settings.attack.nodes;
  if (settings.attack.kind == "none") return std::nullopt;
  if (nodes.empty())
    return "shared.attack.nodes is missing: shared.attack.kind = " +
           in_quotes(settings.attack.kind) +
           " needs the ids of the Byzantine nodes, such as \"0,6\"";
  if (nodes.back() >= settings.topology.nodes)
    return "shared.attack.nodes: there is no node " + std::to_string(nodes.back()) +
           "; allowed are 0 to " + std::to_string(settings.topology.nodes - 1);
  if (nodes.size() == settings.topology.nodes)
    return std::string("shared.attack.nodes: all nodes are Byzantine; leave at least one out");
  return std::nullopt;
}

// The setting that needs the gradient bound.
std::string bound_key(const StopSettings& stop) {
  return stop.gradient_norm > 0 ? "shared.stop.gradient_norm"
                                : "shared.stop.check_every = " + std::to_string(stop.check_every);
}

Refusal refuse_neighborhoods(const Settings& settings, const AggregatorEntry& entry,
                             const MixingMatrix& matrix) {
  const std::size_t b = settings.mixing.max_byzantine_neighbors, least = entry.least_neighbors(b);
  const NodeId nodes = matrix.graph.nodes();
  for (NodeId i = 0; nodes > 1 && i < nodes; ++i) {
    const std::size_t m = matrix.graph.neighbors(i).size();
    if (m < least)
      return "shared.mixing.max_byzantine_neighbors = " + std::to_string(b) + ": node " +
             std::to_string(i) + " has " + std::to_string(m) +
             (m == 1 ? " neighbor" : " neighbors") + ", and " + in_quotes(entry.name) +
             " needs at least " + std::to_string(least) +
             "; use a denser graph or a smaller number";
    if (!entry.reads_weights || matrix.diagonal.empty()) continue;
    for (const double w : matrix.row(i))
      if (w < 0)
        return "shared.topology.weights = " + in_quotes(settings.topology.weights) +
               ": a weight is negative, which " + in_quotes(entry.name) +
               " does not allow; use \"metropolis\" or \"fmmc\"";
  }
  return std::nullopt;
}

Refusal refuse_unknown_names(const Settings& settings) {
  if (settings.compression.on() && !find_codec(settings.compression.codec))
    return "shared.compression.codec = " + in_quotes(settings.compression.codec) +
           ": no such codec";
  if (settings.mixing.robust() && !find_aggregator(settings.mixing.aggregator))
    return "shared.mixing.aggregator = " + in_quotes(settings.mixing.aggregator) +
           ": no such aggregator";
  return std::nullopt;
}

Refusal refuse_late_gradients(const Settings& settings) {
  if (!settings.synchrony.late_gradients()) return std::nullopt;
  const std::string mode = "shared.synchrony.mode = " + in_quotes(settings.synchrony.mode) + ": ";
  if (settings.objective.kind == "program")
    return mode + "a node must wait for the steps of your program; use \"bsp\"";
  const AggregatorEntry* rule = find_aggregator(settings.mixing.aggregator);
  if (rule && rule->reads_loss)
    return mode + in_quotes(rule->name) +
           " needs the objective while a late gradient uses it; use another rule";
  return std::nullopt;
}

// The bound itself needs only sums. But the figures of its checks count nodes unequally then, so it
// serves only minimize(), which computes its result apart from them.
Refusal refuse_target(const Settings& settings, GraphNature nature) {
  const StopSettings& stop = settings.stop;
  const bool sums_suffice =
      settings.objective.is_function() && nature == GraphNature::static_column_stochastic;
  if (const Refusal why = target_refusal(nature); why && stop.monitors() && !sums_suffice)
    return bound_key(stop) + ": " + *why;
  if (stop.check_every > 0 && stop.relative_error > 0)
    return bound_key(stop) + ": shared.stop.relative_error is exact at each step; use \"auto\"";
  return std::nullopt;
}

// The user has not named an automatic algorithm, so a refusal does not blame it.
Refusal refuse_algorithm(const Settings& settings, const AlgorithmEntry& algorithm,
                         GraphNature nature) {
  Refusal refused = unmet(demands_of(settings, nature), algorithm);
  if (refused && !settings.algorithm.why.empty())
    if (Refusal conflict = conflicting_settings(settings, nature)) return conflict;
  return refused;
}

}  // namespace

std::optional<std::string> target_refusal(GraphNature nature) {
  if (satisfies(nature, GraphNeed::doubly_stochastic)) return std::nullopt;
  return "the gradient bound needs means, which " +
         std::string(nature == GraphNature::static_row_stochastic ? "row" : "column") +
         "-stochastic weights do not compute; set it to 0, and use shared.stop.relative_error, "
         "steps or seconds";
}

const MixerEntry& mixer_of(const Settings& settings, GraphNature nature) {
  const std::string& name = settings.mixing.acceleration;
  if (name == "auto" || find_mixer(name)) return *find_mixer(way_of(settings, nature).mixer);
  std::string allowed = "auto";
  for (const MixerEntry& entry : all_mixers()) allowed += ", " + std::string(entry.name);
  throw SettingsError("shared.mixing.acceleration = " + in_quotes(name) +
                      ": no such mixer; allowed are " + allowed);
}

Refusal synchrony_refusal(const Settings& settings, const AlgorithmEntry& algorithm) {
  if (Refusal refused = refuse_late_gradients(settings)) return refused;
  return unmet(synchrony_demands(settings), algorithm);
}

Refusal refusal(const Settings& settings, const AlgorithmEntry& algorithm, GraphNature nature) {
  for (const Refusal& refused :
       {refuse_unknown_names(settings), refuse_attack(settings), way_refusal(settings, nature),
        refuse_late_gradients(settings), refuse_algorithm(settings, algorithm, nature),
        refuse_target(settings, nature)})
    if (refused) return refused;
  return std::nullopt;
}

const AlgorithmEntry& require_runnable(const Settings& settings, const Mixing& mixing) {
  const AlgorithmEntry* algorithm = find_algorithm(settings.algorithm.kind);
  if (!algorithm)
    throw SettingsError("shared.algorithm.kind = " + in_quotes(settings.algorithm.kind) +
                        ": no such algorithm");
  require_local_work(settings);
  const GraphNature nature = nature_of(mixing);
  mixer_of(settings, nature);
  if (const Refusal refused = refusal(settings, *algorithm, nature)) throw SettingsError(*refused);
  if (const AggregatorEntry* rule = find_aggregator(settings.mixing.aggregator))
    if (const Refusal refused = refuse_neighborhoods(settings, *rule, mixing.matrix))
      throw SettingsError(*refused);
  return *algorithm;
}

}  // namespace starling::execution
