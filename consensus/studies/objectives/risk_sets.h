#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "consensus/objectives/rows.h"

namespace starling::objectives {

// Who is at risk at each time of an event. A row is at risk in its stratum from just after its
// entry up to its time, and its label says whether an event ends it.
//
// The times of a stratum come in descending order, so that a risk set follows from the one before:
// some rows join it, and only rows with a late entry ever leave it.
//
// Cost      one sort of the rows.
// Errors    ObjectiveError: no times, a label other than 0 and 1, or an entry not before its time.
class RiskSets {
 public:
  using Rows = std::span<const std::uint64_t>;
  struct Change {
    double time = 0;
    bool new_stratum = false;  // the set before is of another stratum
    Rows joins;                // without an event at this time
    Rows events;               // they join, too
    Rows leaves;
  };

  explicit RiskSets(const DataRows& rows);

  std::size_t size() const { return times_.size(); }
  Change operator[](std::size_t k) const;

 private:
  struct Time {
    double time;
    bool new_stratum;
    std::size_t joins_end, events_end, leaves_end;  // in order_
  };
  std::vector<Time> times_;
  std::vector<std::uint64_t> order_;
};

}  // namespace starling::objectives
