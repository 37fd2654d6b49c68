#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "consensus/algorithms/registry.h"
#include "consensus/program/settings.h"

namespace starling::execution {

// How the nodes of a run combine their vectors. Several keys select a way, and a run has exactly
// one. Refusals, `auto` and the table in docs/reference/mixing.md follow from the entries in
// mixing_way.cc.
enum class MixingWay { compressed, parcels, pairwise, robust, exact_sums, relay, chebyshev, plain };

// What a run may ask of its way of mixing.
enum class Feature {
  changing_graphs,
  switches,
  smaller_views,
  fixed_steps,
  several_steps,
  forced_interval,
  estimated_spectrum,
  weight_rules,
  gradient_target,
  regular_checks,
  checkpoints,
  moving_rows,
};

inline std::string in_quotes(std::string_view name) { return "\"" + std::string(name) + "\""; }

// A key with the value that the user has given it.
struct GivenSetting {
  std::string text;     // shared.mixing.steps = 3
  std::string instead;  // what asks for less: 1
};
using Given = std::optional<GivenSetting>;

struct FeatureEntry {
  Feature feature;
  std::string_view title;
  // The setting that asks for the feature. Null: only an event during the run does.
  Given (*asked_by)(const Settings&, GraphNature) = nullptr;
};

struct WayEntry {
  // Features that a way lacks for one reason.
  struct Limit {
    std::vector<Feature> features;
    std::string_view why;
  };

  MixingWay way;
  std::string_view title;
  Given (*selected_by)(const Settings&);
  std::string_view excludes_others = {};  // why it cannot be combined with a later way
  bool takes_mixers = false;        // mixing.acceleration selects its route, and no second way
  std::string_view mixer = "none";  // the MixerEntry of its gossip steps
  std::vector<Limit> limits = {};

  // The algorithms that work with it, and why the others do not. Null: all.
  bool (*accepts)(const Settings&, const AlgorithmEntry&) = nullptr;
  std::string_view why_not_accepted = {};

  bool equal_bits = false;              // all nodes end a mix with the same bits
  bool contracts = true;                // a mix has a promised contraction
  const char* local_weights = nullptr;  // why weights = "auto" takes a local rule; null: no reason

  std::optional<std::string_view> why_not(Feature feature) const;
  bool allows(Feature feature) const { return !why_not(feature); }
};

std::span<const WayEntry> all_ways();
std::span<const FeatureEntry> all_features();

// The first way that a key selects. Without such a key, Chebyshev where the graph allows it,
// except for a single gossip step with the weights of a file.
const WayEntry& way_of(const Settings& settings,
                       GraphNature nature = GraphNature::static_symmetric);
inline bool uses_sums(const Settings& settings) {
  return way_of(settings).way == MixingWay::exact_sums;
}
inline bool ends_by_itself(const Settings& settings) {
  const AlgorithmEntry* const algorithm = find_algorithm(settings.algorithm.kind);
  return settings.synchrony.contacts() || (algorithm && algorithm->ends_by_itself);
}
// Whether all nodes solve the pooled problem alike: on exact sums, or on records.
inline bool is_exact_fit(const Settings& settings) {
  return settings.synchrony.contacts() || uses_sums(settings);
}

// Whether the run claims the optimum of a convex objective, and so must confirm it
// (descent/confirmation.h). Noise for privacy, robust rules and weight decay aim elsewhere.
bool confirms(const Settings& settings);
// Whether the run may end with exact sums over its test rows. No noise would protect these.
bool may_score(const Settings& settings);

// What a mix on a static graph does instead of multiplying by W; nothing if it does just that.
std::optional<std::string> use_of_weights(const Settings& settings);

// One line if the settings select a second way, or ask for a feature that their way lacks.
std::optional<std::string> way_refusal(const Settings& settings, GraphNature nature);

}  // namespace starling::execution
