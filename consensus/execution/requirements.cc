#include "consensus/execution/requirements.h"

#include "consensus/execution/derive_parameters.h"
#include "consensus/objectives/objective.h"
#include "consensus/robust/aggregator.h"
#include "consensus/robust/attack.h"

namespace starling::execution {

namespace {

bool changing(GraphNature nature) {
  return nature == GraphNature::changing_symmetric || nature == GraphNature::changing_directed;
}

// An algorithm for the same task that can run on such a graph. None can with row-stochastic
// weights, so there the text also names other weights.
std::string alternative(const AlgorithmEntry& algorithm, GraphNature nature) {
  const bool inputs = algorithm.needs_inputs;
  const std::string pushed = inputs ? "push_sum" : "push_diging";
  switch (nature) {
    case GraphNature::static_column_stochastic:
      return in_quotes(pushed);
    case GraphNature::static_row_stochastic:
      return in_quotes(pushed) +
             " with shared.topology.weights = \"column_stochastic\", or weights = " +
             "\"doubly_stochastic\" if every node has as many sources as targets";
    default:
      return in_quotes(inputs ? "average" : "gradient_tracking");
  }
}

// Why the algorithm cannot run on such a graph.
std::string reason(const AlgorithmEntry& algorithm, GraphNature nature) {
  if (nature == GraphNature::static_row_stochastic)
    return "row-stochastic weights converge to a mean weighted by the left Perron vector of W, not "
           "to the mean of the nodes";
  if (algorithm.needs == GraphNeed::doubly_stochastic)
    return "column-stochastic weights preserve the sum, but the nodes do not converge to equal "
           "values";
  if (!changing(nature)) return "it needs a symmetric W, and this W is directed";
  if (algorithm.name == "exact_diffusion")
    return "it needs one symmetric W for the whole run; on a changing graph it may diverge (on the "
           "Base-2 sequence of 5 nodes by 1.015 per round)";
  return "it needs one symmetric W for the whole run, and this graph changes";
}

std::string mixer_reason(const MixerEntry& mixer, GraphNature nature) {
  if (mixer.name == "relay")
    return "sums travel along a spanning tree, whose links must last and carry both ways, but this "
           "graph is " +
           std::string(to_string(nature)) + "; use \"none\"";
  if (changing(nature))
    return "the matrices of a changing graph do not commute, so a polynomial in them has no bound "
           "(with two alternating 5-cycles, each with lambda_2 = 0.539, it grows by 1.208 per "
           "round); use \"none\": the product of the rounds, exact after a period of base_graph, "
           "hypercube_exchange or laplacian_factors";
  return "the eigenvalues of a directed W are complex, so no real interval contains them; use "
         "\"none\"";
}

}  // namespace

std::optional<std::string> refusal(const AlgorithmEntry& algorithm, const MixerEntry& mixer,
                                   GraphNature nature) {
  if (!satisfies(nature, algorithm.needs))
    return "shared.algorithm.kind = " + in_quotes(algorithm.name) + ": " +
           reason(algorithm, nature) + "; use " + alternative(algorithm, nature);
  if (!satisfies(nature, mixer.needs))
    return "shared.mixing.acceleration = " + in_quotes(mixer.name) + ": " +
           mixer_reason(mixer, nature);
  return std::nullopt;
}

std::optional<std::string> target_refusal(GraphNature nature) {
  if (satisfies(nature, GraphNeed::doubly_stochastic)) return std::nullopt;
  return "the gradient bound needs means, which " +
         std::string(nature == GraphNature::static_row_stochastic ? "row" : "column") +
         "-stochastic weights do not compute; use shared.stop.relative_error, steps or seconds";
}

const MixerEntry& automatic_mixer(GraphNature nature) {
  return *find_mixer(nature == GraphNature::static_symmetric ? "chebyshev" : "none");
}

const MixerEntry& mixer_of(const Settings& settings, GraphNature nature) {
  const std::string& name = settings.mixing.acceleration;
  if (name == "auto")
    return makes_one_gossip_step(settings) ? *find_mixer("none") : automatic_mixer(nature);
  if (const MixerEntry* mixer = find_mixer(name)) return *mixer;
  std::string allowed = "auto";
  for (const MixerEntry& entry : all_mixers()) allowed += ", " + std::string(entry.name);
  throw SettingsError("shared.mixing.acceleration = " + in_quotes(name) +
                      ": no such mixer; allowed are " + allowed);
}

namespace {

using Refusal = std::optional<std::string>;

// The setting that needs whole vectors.
std::string cause(const Settings& settings) {
  return settings.mixing.robust()
             ? "shared.mixing.aggregator = " + in_quotes(settings.mixing.aggregator)
             : "shared.attack.kind = " + in_quotes(settings.attack.kind);
}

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

bool accelerated(const MixingSettings& mixing) {
  return mixing.acceleration != "none" && mixing.acceleration != "auto";
}

Refusal refuse_mixing(const Settings& settings) {
  const std::string reason =
      settings.mixing.robust()
          ? "a robust rule is not linear in W, so its bounds hold only for one gossip step between "
            "two gradient steps"
          : "the attacks are defined only for one plain gossip step per mix";
  if (accelerated(settings.mixing))
    return "shared.mixing.acceleration = " + in_quotes(settings.mixing.acceleration) + " with " +
           cause(settings) + ": " + reason + "; use \"none\"";
  if (settings.mixing.steps > 1)
    return "shared.mixing.steps = " + std::to_string(settings.mixing.steps) + " with " +
           cause(settings) + ": " + reason + "; use 1";
  return std::nullopt;
}

Refusal refuse_algorithm(const Settings& settings, const AlgorithmEntry& algorithm) {
  if (algorithm.mixes_models) return std::nullopt;
  std::string allowed;
  for (const AlgorithmEntry& entry : all_algorithms())
    if (entry.mixes_models && entry.needs_inputs == algorithm.needs_inputs)
      allowed += (allowed.empty() ? "" : " or ") + in_quotes(entry.name);
  return "shared.algorithm.kind = " + in_quotes(algorithm.name) + " with " + cause(settings) +
         ": its correction needs the exact mean of what all nodes send, and whatever a rule leaves "
         "out of one mix is missing forever; use " +
         allowed;
}

// The setting that needs the gradient bound.
std::string bound_key(const StopSettings& stop) {
  return stop.gradient_norm > 0 ? "shared.stop.gradient_norm"
                                : "shared.stop.check_every = " + std::to_string(stop.check_every);
}

Refusal refuse_target(const Settings& settings) {
  if (settings.stop.monitors())
    return bound_key(settings.stop) + " with " + cause(settings) +
           ": the gradient bound needs the exact means of all nodes; use shared.stop.steps or "
           "seconds";
  if (settings.topology.spectrum == "gossip")
    return "shared.topology.spectrum = \"gossip\" with " + cause(settings) +
           ": the estimate trusts all nodes; use \"edges\"";
  return std::nullopt;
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

}  // namespace

bool mixes_whole_vectors(const Settings& settings) {
  const AttackEntry* attack = find_attack(settings.attack.kind);
  return settings.mixing.robust() || (attack && attack->forges());
}

bool makes_one_gossip_step(const Settings& settings) {
  return mixes_whole_vectors(settings) || settings.synchrony.parcels() || settings.compression.on();
}

Refusal parcels_refusal(const Settings& settings, const AlgorithmEntry& algorithm,
                        GraphNature nature) {
  if (!settings.synchrony.parcels()) return std::nullopt;
  const std::string async = " with shared.synchrony.mode = \"async\": ";
  const MixingSettings& mixing = settings.mixing;
  const StopSettings& stop = settings.stop;
  if (algorithm.needs != GraphNeed::column_stochastic) {
    std::string allowed;
    for (const AlgorithmEntry& entry : all_algorithms())
      if (entry.needs == GraphNeed::column_stochastic &&
          entry.needs_inputs == algorithm.needs_inputs)
        allowed += (allowed.empty() ? "" : " or ") + in_quotes(entry.name);
    return "shared.algorithm.kind = " + in_quotes(algorithm.name) + async +
           "it needs means, and nodes that do not wait for each other preserve only sums; use " +
           allowed;
  }
  if (nature != GraphNature::static_symmetric)
    return "shared.topology" + async + "the graph is " + std::string(to_string(nature)) +
           "; use a static undirected graph";
  if (settings.topology.weights != "auto" && settings.topology.weights != "metropolis")
    return "shared.topology.weights = " + in_quotes(settings.topology.weights) + async +
           "each node divides its values equally among its neighbors; use \"auto\"";
  if (accelerated(mixing))
    return "shared.mixing.acceleration = " + in_quotes(mixing.acceleration) + async +
           "it needs values of the same step from all nodes; use \"none\"";
  if (mixing.steps > 1)
    return "shared.mixing.steps = " + std::to_string(mixing.steps) + async +
           "a mix is one exchange of parcels; use 1";
  if (mixes_whole_vectors(settings))
    return cause(settings) + async +
           "a Byzantine node could create mass out of nothing; use \"bsp\"";
  if (stop.check_every > 0)
    return bound_key(stop) + async + "the nodes pause only once near the target; use \"auto\"";
  if (stop.gradient_norm > 0 && algorithm.tracks_gradient.empty())
    return bound_key(stop) + async + in_quotes(algorithm.name) +
           " does not track the mean gradient; use \"push_diging\" or shared.stop.steps";
  if (const std::uint64_t every = settings.membership.checkpoint_every; every > 0)
    return "shared.membership.checkpoint_every = " + std::to_string(every) + async +
           "a checkpoint needs a common step; use 0";
  return std::nullopt;
}

Refusal compression_refusal(const Settings& settings, const AlgorithmEntry& algorithm,
                            GraphNature nature) {
  if (!settings.compression.on()) return std::nullopt;
  const CodecEntry* codec = find_codec(settings.compression.codec);
  const std::string key =
      "shared.compression.codec = " + in_quotes(settings.compression.codec) + ": ";
  const std::string with = " with " + key;
  if (!codec) return key + "no such codec";
  const auto accepts = [&](const AlgorithmEntry& one) {
    return one.codecs && (codec->precise || one.mixes_models || one.coarse_codecs);
  };
  if (!accepts(algorithm)) {
    std::string allowed;
    for (const AlgorithmEntry& entry : all_algorithms())
      if (accepts(entry) && entry.needs_inputs == algorithm.needs_inputs)
        allowed += (allowed.empty() ? "" : " or ") + in_quotes(entry.name);
    return "shared.algorithm.kind = " + in_quotes(algorithm.name) + with +
           "the algorithm needs more precise vectors; use " + allowed;
  }
  const MixingSettings& mixing = settings.mixing;
  if (nature != GraphNature::static_symmetric)
    return "shared.topology" + with + "the graph is " + std::string(to_string(nature)) +
           "; use a static undirected graph";
  if (mixing.acceleration != "auto" && mixing.acceleration != "none")
    return "shared.mixing.acceleration = " + in_quotes(mixing.acceleration) + with +
           "a mix is one exchange of compressed vectors; use \"none\"";
  if (mixing.steps > 1)
    return "shared.mixing.steps = " + std::to_string(mixing.steps) + with +
           "a mix is one exchange of compressed vectors; use 1";
  if (mixes_whole_vectors(settings))
    return cause(settings) + with + "a robust rule needs whole vectors; use \"none\"";
  if (settings.synchrony.parcels())
    return "shared.synchrony.mode = \"async\"" + with + "parcels travel as they are; use \"bsp\"";
  return std::nullopt;
}

Refusal robust_refusal(const Settings& settings, const AlgorithmEntry& algorithm,
                       GraphNature nature, const MixingMatrix* matrix) {
  if (auto refused = refuse_attack(settings)) return refused;
  if (!mixes_whole_vectors(settings)) return std::nullopt;
  if (nature != GraphNature::static_symmetric)
    return cause(settings) +
           ": its bounds hold only on a static undirected graph, and this one is " +
           std::string(to_string(nature)) + "; use a static undirected graph";
  if (auto refused = refuse_mixing(settings)) return refused;
  if (auto refused = refuse_algorithm(settings, algorithm)) return refused;
  if (auto refused = refuse_target(settings)) return refused;
  const AggregatorEntry* entry = find_aggregator(settings.mixing.aggregator);
  if (settings.mixing.robust() && !entry) return cause(settings) + ": no such aggregator";
  if (entry && matrix) return refuse_neighborhoods(settings, *entry, *matrix);
  return std::nullopt;
}

Refusal synchrony_refusal(const Settings& settings, const AlgorithmEntry& algorithm) {
  const SynchronySettings& synchrony = settings.synchrony;
  const std::string mode = "shared.synchrony.mode = " + in_quotes(synchrony.mode) + ": ";
  if (!synchrony.late_gradients()) return std::nullopt;
  if (algorithm.needs_inputs && !synchrony.parcels())
    return mode + in_quotes(algorithm.name) + " takes no gradients that could be late; use \"bsp\"";
  if (settings.objective.kind == "program")
    return mode + "a node must wait for the steps of your program; use \"bsp\"";
  const AggregatorEntry* rule = find_aggregator(settings.mixing.aggregator);
  if (rule && rule->reads_loss)
    return mode + in_quotes(rule->name) +
           " needs the objective while a late gradient uses it; use another rule";
  const bool corrected = synchrony.correction == "secant" ||
                         (synchrony.correction == "auto" && settings.algorithm.batch == 0);
  if (algorithm.needs_secants && !corrected)
    return mode + in_quotes(algorithm.name) +
           " diverges if no secant corrects late gradients, as with mini-batches; use "
           "\"gradient_tracking\"";
  return std::nullopt;
}

Refusal relay_refusal(const Settings& settings) {
  const MixingSettings& mixing = settings.mixing;
  const std::string relay = " with shared.mixing.acceleration = \"relay\": ";
  if (mixing.acceleration != "relay") return std::nullopt;
  if (mixing.steps > 0)
    return "shared.mixing.steps = " + std::to_string(mixing.steps) + relay +
           "the number of gossip steps follows from the spanning tree; use \"auto\"";
  if (mixing.lambda_2 || mixing.lambda_n)
    return std::string(mixing.lambda_2 ? "shared.mixing.lambda_2" : "shared.mixing.lambda_n") +
           relay + "the mean does not depend on the spectrum; use \"auto\"";
  if (settings.topology.spectrum == "gossip")
    return "shared.topology.spectrum = \"gossip\"" + relay +
           "all nodes must know the whole graph to find the same spanning tree; use \"edges\"";
  return std::nullopt;
}

const AlgorithmEntry& require_runnable(const Settings& settings, const Mixing& mixing) {
  const AlgorithmEntry* algorithm = find_algorithm(settings.algorithm.kind);
  if (!algorithm)
    throw SettingsError("shared.algorithm.kind = " + in_quotes(settings.algorithm.kind) +
                        ": no such algorithm");
  require_local_work(settings, *algorithm);
  const GraphNature nature = nature_of(mixing);
  const MixingMatrix* matrix = mixing.matrix.graph.nodes() > 0 ? &mixing.matrix : nullptr;
  for (const Refusal& reason :
       {refusal(*algorithm, mixer_of(settings, nature), nature), relay_refusal(settings),
        compression_refusal(settings, *algorithm, nature),
        parcels_refusal(settings, *algorithm, nature),
        robust_refusal(settings, *algorithm, nature, matrix),
        synchrony_refusal(settings, *algorithm)})
    if (reason) throw SettingsError(*reason);
  if (settings.stop.monitors())
    if (const auto reason = target_refusal(nature))
      throw SettingsError(bound_key(settings.stop) + ": " + *reason);
  if (settings.stop.check_every > 0 && settings.stop.relative_error > 0)
    throw SettingsError(bound_key(settings.stop) +
                        ": shared.stop.relative_error is exact at each step; use \"auto\"");
  return *algorithm;
}

}  // namespace starling::execution
