#pragma once

#include <optional>
#include <span>
#include <string>

#include "consensus/algorithms/registry.h"
#include "consensus/program/run_parameters.h"

namespace starling::execution {

// The configured step size, or the automatic one: that of the algorithm's rule and the optimizer,
// shortened if it is unstable (consensus/algorithms/stability.h). None: no step size is stable with
// this mix.
//
// checks    false: the mix is only provisional, so the rule alone counts
// Requires  the parameters are complete except for the step size.
// Errors    SettingsError if the objective or the graph does not suit the rule.
std::optional<double> step_size(const Settings& settings, const AlgorithmEntry& algorithm,
                                const RunParameters& parameters, bool checks = true);

// RunParameters::curvature_ratio, from the constants of each node and the agreed ones.
double curvature_ratio(const Settings& settings, std::span<const NodeRecord> records,
                       const Constants& agreed);

// A warning if weak mixes make the automatic step size so short that a run hardly moves; else "".
std::string note_on_short_steps(const Settings& settings, const AlgorithmEntry& algorithm,
                                const Constants& constants, const LocalWork& work, double step);

// The reason of a run whose nodes fly apart. It names the settings that can make a run unstable.
std::string why_nodes_fly_apart(const Settings& settings);
// The same for a run whose objective has grown a thousandfold.
std::string why_objective_has_grown(const Settings& settings);
// A warning if it has grown tenfold.
std::string doubt_about_growth(const Settings& settings);
// What may have made a value infinite, as a question.
std::string cause_of_infinity(const Settings& settings);
// Whether such growth is a fault. Bounds and l1 may force it, and a simulated attack aims at it.
bool forbids_growth(const Settings& settings);

}  // namespace starling::execution
