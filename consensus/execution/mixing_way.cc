#include "consensus/execution/mixing_way.h"

#include <algorithm>

#include "consensus/objectives/objective.h"
#include "consensus/robust/attack.h"

namespace starling::execution {

namespace {

Given given_if(bool is_given, std::string_view text, const char* instead) {
  return is_given ? Given({"shared." + std::string(text), instead}) : std::nullopt;
}

// Builds its text only on demand, because a node that waits asks for its way in each poll.
Given value_if(bool is_given, const char* key, std::string_view value, const char* instead) {
  return is_given ? given_if(true, key + (" = " + in_quotes(value)), instead) : std::nullopt;
}

Given steps_above(const Settings& s, int most, const char* instead) {
  return given_if(s.mixing.steps > most, "mixing.steps = " + std::to_string(s.mixing.steps),
                  instead);
}

const FeatureEntry kFeatures[] = {
    {Feature::changing_graphs, "changing graphs",
     [](const Settings&, GraphNature nature) {
       return given_if(nature != GraphNature::static_symmetric,
                       "topology (" + std::string(to_string(nature)) + ")",
                       "a static undirected graph");
     }},
    {Feature::switches, "another graph during the run"},
    {Feature::smaller_views, "continues without a lost node"},
    {Feature::fixed_steps, "`mixing.steps` = 1",
     [](const Settings& s, GraphNature) { return steps_above(s, 0, "\"auto\""); }},
    {Feature::several_steps, "`mixing.steps` > 1",
     [](const Settings& s, GraphNature) { return steps_above(s, 1, "1"); }},
    {Feature::forced_interval, "`mixing.lambda_2`, `lambda_n`",
     [](const Settings& s, GraphNature) {
       return given_if(s.mixing.lambda_2 || s.mixing.lambda_n,
                       s.mixing.lambda_2 ? "mixing.lambda_2" : "mixing.lambda_n", "\"auto\"");
     }},
    {Feature::estimated_spectrum, "`topology.spectrum = \"gossip\"`",
     [](const Settings& s, GraphNature) {
       return given_if(s.topology.spectrum == "gossip", "topology.spectrum = \"gossip\"",
                       "\"edges\"");
     }},
    {Feature::weight_rules, "`topology.weights` other than `metropolis`",
     [](const Settings& s, GraphNature) {
       const std::string& rule = s.topology.weights;
       return given_if(rule != "auto" && rule != "metropolis",
                       "topology.weights = " + in_quotes(rule), "\"auto\"");
     }},
    {Feature::gradient_target, "`stop.gradient_norm`",
     [](const Settings& s, GraphNature) {
       return given_if(s.stop.gradient_norm > 0, "stop.gradient_norm",
                       "shared.stop.steps or seconds");
     }},
    {Feature::regular_checks, "`stop.check_every`",
     [](const Settings& s, GraphNature) {
       return given_if(s.stop.check_every > 0,
                       "stop.check_every = " + std::to_string(s.stop.check_every), "\"auto\"");
     }},
    {Feature::checkpoints, "checkpoints",
     [](const Settings& s, GraphNature) {
       const std::uint64_t every = s.membership.checkpoint_every;
       return given_if(every > 0, "membership.checkpoint_every = " + std::to_string(every), "0");
     }},
    {Feature::moving_rows, "`synchrony.balance`",
     [](const Settings& s, GraphNature) {
       return given_if(s.synchrony.balances_rows(), "synchrony.balance = \"speed\"", "\"none\"");
     }},
};

WayEntry compressed_way() {
  constexpr std::string_view kOneExchange = "a mix is one exchange of compressed vectors";
  return {
      .way = MixingWay::compressed,
      .title = "codec",
      .selected_by =
          [](const Settings& s) {
            return value_if(s.compression.on(), "compression.codec", s.compression.codec,
                            "\"none\"");
          },
      .excludes_others = kOneExchange,
      .limits = {{{Feature::changing_graphs}, "a node and all its neighbors keep the same copy"},
                 {{Feature::several_steps}, kOneExchange}},
      .accepts =
          [](const Settings& s, const AlgorithmEntry& a) {
            const CodecEntry* codec = find_codec(s.compression.codec);
            return a.codecs && ((codec && codec->precise) || a.mixes_models || a.coarse_codecs);
          },
      .why_not_accepted = "the algorithm needs more precise vectors",
      .local_weights = "plain gossip with a fixed number of steps needs a lambda_n far from -1"};
}

WayEntry parcels_way() {
  return {
      .way = MixingWay::parcels,
      .title = "async",
      .selected_by =
          [](const Settings& s) {
            return given_if(s.synchrony.parcels(), "synchrony.mode = \"async\"", "\"bsp\"");
          },
      .excludes_others = "it needs values of the same step from all nodes",
      .limits = {{{Feature::changing_graphs, Feature::switches},
                  "parcels may still be on their way over an old edge"},
                 {{Feature::weight_rules},
                  "each node divides its values equally among its neighbors"},
                 {{Feature::several_steps}, "a mix is one exchange of parcels"},
                 {{Feature::regular_checks}, "the nodes pause only once near the target"}},
      .accepts = [](const Settings&,
                    const AlgorithmEntry& a) { return a.needs == GraphNeed::column_stochastic; },
      .why_not_accepted =
          "it needs means, and nodes that do not wait for each other preserve only sums",
      .contracts = false,
      .local_weights = "each node divides its values equally"};
}

WayEntry pairwise_way() {
  constexpr std::string_view kOneTransfer = "a mix is one transfer with one neighbor";
  return {
      .way = MixingWay::pairwise,
      .title = "pairwise",
      .selected_by =
          [](const Settings& s) {
            return given_if(s.synchrony.pairwise(), "synchrony.mode = \"pairwise\"", "\"bsp\"");
          },
      .excludes_others = kOneTransfer,
      .limits = {{{Feature::several_steps, Feature::forced_interval, Feature::estimated_spectrum},
                  kOneTransfer},
                 {{Feature::gradient_target, Feature::regular_checks},
                  "the gradient bound needs all nodes at one step"},
                 {{Feature::moving_rows}, "no node waits for a slow one"}},
      .accepts = [](const Settings&, const AlgorithmEntry& a) { return a.name == "dgd_atc"; },
      .why_not_accepted = "it needs vectors of the same step from its neighbors",
      .contracts = false};
}

// An attack that replaces vectors needs them whole, as a robust rule does.
Given robust_setting(const Settings& s) {
  if (s.mixing.robust())
    return value_if(true, "mixing.aggregator", s.mixing.aggregator, "\"none\"");
  const AttackEntry* attack = find_attack(s.attack.kind);
  return value_if(attack && attack->forges(), "attack.kind", s.attack.kind, "\"none\"");
}

WayEntry robust_way() {
  constexpr std::string_view kOneStep =
      "robust rules and attacks are not linear in W, so a mix is one plain gossip step";
  return {
      .way = MixingWay::robust,
      .title = "robust rule",
      .selected_by = robust_setting,
      .excludes_others = kOneStep,
      .limits = {{{Feature::changing_graphs, Feature::switches, Feature::smaller_views},
                  "its bounds hold only for fixed neighborhoods"},
                 {{Feature::several_steps}, kOneStep},
                 {{Feature::gradient_target, Feature::regular_checks},
                  "the gradient bound needs the exact means of all nodes"},
                 {{Feature::estimated_spectrum}, "the estimate trusts all nodes"},
                 {{Feature::moving_rows}, "a Byzantine node could take all rows"}},
      .accepts = [](const Settings&, const AlgorithmEntry& a) { return a.mixes_models; },
      .why_not_accepted =
          "its correction needs the exact mean of what all nodes send, and whatever a rule leaves "
          "out of one mix is missing forever",
      .contracts = false,
      .local_weights = "a single gossip step on whole vectors needs weights that are not negative"};
}

WayEntry exact_sums_way() {
  return {.way = MixingWay::exact_sums,
          .title = "exact sums",
          .selected_by =
              [](const Settings& s) {
                const AlgorithmEntry* algorithm = find_algorithm(s.algorithm.kind);
                return value_if(algorithm && algorithm->uses_sums(), "algorithm.kind",
                                s.algorithm.kind, "\"auto\"");
              },
          .takes_mixers = true,
          .limits = {{{Feature::estimated_spectrum},
                      "all nodes must know the whole graph to plan the same route"},
                     {{Feature::moving_rows},
                      "each new division of the rows would restart the method"}},
          .equal_bits = true,
          .local_weights = "exact sums have weights of their own"};
}

Given acceleration_is(const Settings& s, std::string_view mixer) {
  return value_if(s.mixing.acceleration == mixer, "mixing.acceleration", mixer, "\"none\"");
}

// `auto` never gives a gossip algorithm a relay. One missing vector stops all nodes, a mix takes
// twice the radius in gossip steps, and one node can falsify the sum of a whole branch.
WayEntry relay_way() {
  return {
      .way = MixingWay::relay,
      .title = "relay",
      .selected_by = [](const Settings& s) { return acceleration_is(s, "relay"); },
      .mixer = "relay",
      .limits = {{{Feature::changing_graphs},
                  "sums travel along a spanning tree, whose links must last and carry both ways"},
                 {{Feature::fixed_steps, Feature::several_steps},
                  "the number of gossip steps follows from the spanning tree"},
                 {{Feature::forced_interval}, "the mean does not depend on the spectrum"},
                 {{Feature::estimated_spectrum},
                  "all nodes must know the whole graph to find the same spanning tree"}},
      .equal_bits = true,
      .local_weights = "a relay replaces W"};
}

// On a changing graph, the polynomial can amplify errors. Two alternating cycles of 5 nodes
// contract by 0.54 each, but with it errors grow by 1.2 per round.
WayEntry chebyshev_way() {
  return {.way = MixingWay::chebyshev,
          .title = "Chebyshev",
          .selected_by = [](const Settings& s) { return acceleration_is(s, "chebyshev"); },
          .mixer = "chebyshev",
          .limits = {{{Feature::changing_graphs},
                      "it needs a fixed, undirected graph; the eigenvalues of a directed W are "
                      "complex, and the matrices of a changing graph do not commute"}}};
}

WayEntry plain_way() {
  return {.way = MixingWay::plain, .title = "plain", .selected_by = [](const Settings& s) {
            return acceleration_is(s, "none");
          }};
}

std::string conflict(const GivenSetting& blamed, const GivenSetting& other, std::string_view why) {
  return blamed.text + " with " + other.text + ": " + std::string(why) + "; use " + blamed.instead;
}

}  // namespace

std::optional<std::string_view> WayEntry::why_not(Feature feature) const {
  for (const Limit& limit : limits)
    if (std::ranges::count(limit.features, feature) > 0) return limit.why;
  return std::nullopt;
}

std::span<const WayEntry> all_ways() {
  static const WayEntry ways[] = {compressed_way(), parcels_way(), pairwise_way(),  robust_way(),
                                  exact_sums_way(), relay_way(),   chebyshev_way(), plain_way()};
  return ways;
}

std::span<const FeatureEntry> all_features() { return kFeatures; }

const WayEntry& way_of(const Settings& settings, GraphNature nature) {
  for (const WayEntry& way : all_ways())
    if (way.selected_by(settings)) return way;
  // The polynomial of degree 1 would only replace the user's weights by a multiple of them.
  const bool as_given = settings.topology.weights == "file" && settings.mixing.steps == 1;
  const MixingWay best = nature == GraphNature::static_symmetric && !as_given ? MixingWay::chebyshev
                                                                              : MixingWay::plain;
  return *std::ranges::find(all_ways(), best, &WayEntry::way);
}

bool confirms(const Settings& s) {
  const ObjectiveEntry* const objective = find_objective(s.objective.kind);
  const AlgorithmEntry* const algorithm = find_algorithm(s.algorithm.kind);
  if (!objective || !algorithm || algorithm->needs_inputs) return false;
  return (objective->smooth || s.objective.is_function()) &&
         (algorithm->exact || !s.algorithm.why.empty()) && !s.privacy.on() && !s.mixing.robust() &&
         s.attack.kind == "none" && s.optimizer.weight_decay == 0 && s.stop.relative_error == 0;
}

bool may_score(const Settings& s) {
  const ObjectiveEntry* const objective = find_objective(s.objective.kind);
  const SynchronySettings& synchrony = s.synchrony;
  return objective && objective->has_scores() && !s.privacy.on() && !s.mixing.robust() &&
         s.attack.kind == "none" && !synchrony.contacts() &&
         (confirms(s) || !(synchrony.parcels() || synchrony.pairwise()));
}

std::optional<std::string> use_of_weights(const Settings& settings) {
  const std::string plain = "; shared.mixing.acceleration = \"none\" multiplies by W as it is";
  if (settings.synchrony.contacts()) return "contacts pass records on, and do not use the weights";
  switch (way_of(settings).way) {
    case MixingWay::chebyshev:
      if (settings.mixing.steps != 1)
        return "a mix applies a Chebyshev polynomial in W, not a power of W" + plain;
      return "Chebyshev acceleration rescales each weight by 2 / (2 - lambda_2 - lambda_n)" + plain;
    case MixingWay::relay:
      return "a relay computes the exact mean, and does not use the weights";
    case MixingWay::exact_sums:
      return settings.algorithm.kind + " computes exact sums, and does not use the weights";
    case MixingWay::pairwise:
      return "pairwise gossip averages two nodes, and takes the weights as the probabilities of "
             "the neighbors";
    case MixingWay::robust:
      if (!settings.mixing.robust()) break;
      return "the robust rule " + in_quotes(settings.mixing.aggregator) +
             " changes or ignores the weights";
    case MixingWay::compressed:
      return "with a codec, a mix applies the weights to compressed copies, and may damp them";
    case MixingWay::parcels:
    case MixingWay::plain:
      break;
  }
  return std::nullopt;
}

std::optional<std::string> way_refusal(const Settings& settings, GraphNature nature) {
  const WayEntry& way = way_of(settings, nature);
  const Given cause = way.selected_by(settings);
  if (!cause) return std::nullopt;
  for (const WayEntry& other : all_ways()) {
    const Given second = other.selected_by(settings);
    // WayEntry::accepts refuses an algorithm on sums, and names others.
    const bool fits =
        way.takes_mixers || other.way == MixingWay::plain || other.way == MixingWay::exact_sums;
    if (second && other.way != way.way && !fits)
      return conflict(*second, *cause, way.excludes_others);
  }
  for (const FeatureEntry& entry : all_features()) {
    const auto why = way.why_not(entry.feature);
    const Given asked = why && entry.asked_by ? entry.asked_by(settings, nature) : std::nullopt;
    if (!asked) continue;
    // Users give up an acceleration more easily than their graph.
    const bool blames_mixer = entry.feature == Feature::changing_graphs && way.mixer != "none";
    if (!blames_mixer) return conflict(*asked, *cause, *why);
    return cause->text + ": " + std::string(*why) + "; with " + asked->text + ", use " +
           cause->instead;
  }
  return std::nullopt;
}

}  // namespace starling::execution
