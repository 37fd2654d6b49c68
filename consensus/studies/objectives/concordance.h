#pragma once

#include <limits>
#include <vector>

#include "consensus/studies/objectives/risk_sets.h"

namespace starling::objectives {

// Pairs of an event and a row without one, each with the product of their weights. A pair is
// concordant if the event has the higher score, and half so if the scores are equal.
//
// The error is the infinitesimal jackknife, as in R's concordance(). A row or cluster is part of
// the pairs b, of which a are concordant. It moves the share by (a - share b) / all, and the
// variance is the sum of the squares of these moves. All members add up over sites.
//
// Source    [TherneauGrambsch2000].
struct RankedPairs {
  double concordant = 0, all = 0;
  double aa = 0, ab = 0, bb = 0;  // sums of products

  double share() const {
    return all > 0 ? concordant / all : std::numeric_limits<double>::quiet_NaN();
  }
  double error() const;  // NaN if nothing varies, as with one cluster or a share of 1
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
// clusters  null: rows are independent
// trials    not null: so are the trials within a row
RankedPairs area_under_curve(const std::vector<double>& scores, const double* labels,
                             const double* weights, const double* clusters = nullptr,
                             const double* trials = nullptr);

}  // namespace starling::objectives
