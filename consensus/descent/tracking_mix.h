#pragma once

#include "consensus/descent/columns.h"
#include "consensus/program/context.h"

namespace starling::descent {

// The rounds of a schedule that make the W below, for RunParameters::tracking_rounds.
int rounds_for_tracking(const Schedule& schedule);

// A vector to mix, and how it travels.
struct Tracked {
  Column* values = nullptr;
  std::shared_ptr<ShortMix> rounded = {};  // null: with all its bits
  ShortMix::Copy copy = ShortMix::Copy::none;
};

// Replaces v by W v, where W shrinks a disagreement to 5 %. A weaker mix is repeated, and a
// schedule makes more rounds.
//
// news       travels with v, and the mix lasts until all nodes have the flags of all; or null
// doublings  of the gossip steps of W
// beside     a further vector that is mixed at the same time, and begins first; or none
// Requires   all nodes make the same calls in the same order.
template <class Real>
Task<bool> tracking_mix(Context<Real>& self, Tracked v, Piggyback* news, int doublings = 0,
                        Tracked beside = {});

}  // namespace starling::descent
