#pragma once

#include <limits>
#include <vector>

#include "consensus/objectives/risk_sets.h"

namespace starling::objectives {

// Pairs of an event and a row without one, each with the product of their weights. A pair is
// concordant if the event has the higher score, and half so if the scores are equal.
struct RankedPairs {
  double concordant = 0, all = 0;

  double share() const {
    return all > 0 ? concordant / all : std::numeric_limits<double>::quiet_NaN();
  }
};

// Harrell's C: each event against the rest of its risk set, except for events at the same time.
//
// scores    of all rows, with their offsets
// Cost      m log m for m rows.
RankedPairs concordance(const DataRows& rows, const RiskSets& sets,
                        const std::vector<double>& scores);

// The area under the ROC curve. A label is the share of its row's weight that had the event.
//
// weights   null: 1
RankedPairs area_under_curve(const std::vector<double>& scores, const double* labels,
                             const double* weights);

}  // namespace starling::objectives
