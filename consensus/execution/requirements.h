#pragma once

#include <optional>
#include <string>

#include "consensus/execution/mixing_way.h"
#include "consensus/mixing/mixing.h"
#include "consensus/program/run_parameters.h"

namespace starling::execution {

// Which settings can run together. Every refusal is one line: the key and its value, the reason,
// and what to use instead.

// Throws unless the algorithm, the mixer and the target of the settings can run on such a graph. It
// depends on settings and graph alone, so nodes call it before they compute or send anything.
//
// Errors    SettingsError.
const AlgorithmEntry& require_runnable(const Settings& settings, const Mixing& mixing);

// Whether the algorithm can run with these settings on such a graph; nothing if it can.
std::optional<std::string> refusal(const Settings& settings, const AlgorithmEntry& algorithm,
                                   GraphNature nature);

// Whether the gradient bound can be certified on such a graph; nothing if it can. The bound needs
// means, which only doubly stochastic weights preserve.
std::optional<std::string> target_refusal(GraphNature nature);

// Whether the algorithm can continue with the gradients and mixes that shared.synchrony hands it;
// nothing if it can.
std::optional<std::string> synchrony_refusal(const Settings& settings,
                                             const AlgorithmEntry& algorithm);

// The mixer of the settings.
//
// Errors    SettingsError for an unknown name.
const MixerEntry& mixer_of(const Settings& settings, GraphNature nature);

// Whether a mix needs the neighbors' vectors whole, in a single gossip step: for a robust rule, and
// for attacks that replace vectors.
inline bool mixes_whole_vectors(const Settings& settings) {
  return way_of(settings).way == MixingWay::robust;
}

}  // namespace starling::execution
