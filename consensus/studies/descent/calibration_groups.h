#pragma once

#include <vector>

#include "consensus/program/findings.h"
#include "consensus/studies/objectives/cell_limits.h"

namespace starling::descent {

// Some rows: their sums with weights, and their outcomes without.
struct Tally {
  double rows = 0, weight = 0, observed = 0, predicted = 0;
  double events = 0, others = 0, expected_events = 0, expected_others = 0;

  void add(const Tally& more);
};

struct ScoredTally {
  double score;
  Tally row;
};

// The counts that the mean label of a group gives away.
enum class Outcomes { none, events, events_and_others };

// Whether each of these counts reaches the limit.
bool has_enough(const Tally& tally, Outcomes outcomes, const CellLimits& limits);

// At most HeldOut::kMostGroups groups by ascending score, each within the limits. None if all rows
// together are not.
std::vector<HeldOut::Group> calibration_groups(std::vector<ScoredTally> rows, Outcomes outcomes,
                                               const CellLimits& limits);

}  // namespace starling::descent
