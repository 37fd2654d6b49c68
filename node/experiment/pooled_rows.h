#pragma once

#include <optional>
#include <string>
#include <vector>

#include "node/experiment/column_round.h"
#include "node/experiment/experiment.h"

namespace starling::experiment {

// The rows of a node that holds only its own. It can scale them when the members have added up
// their columns, or when a neighbor has given it the totals of the run.
//
// Threads   that of the node. The functions pass over rows, so it should hold no lock.
class PooledRows {
 public:
  PooledRows() = default;
  PooledRows(const PooledRows&) = delete;
  PooledRows& operator=(const PooledRows&) = delete;
  virtual ~PooledRows() = default;

  struct Lacked {
    std::uint64_t name = 0, most_words = 0;
  };
  // The totals of the run, unless this node has them or cannot name them yet.
  //
  // agreement  of the run (own_rows.h); empty: not known
  virtual std::optional<Lacked> lacks(const std::string& agreement) = 0;
  // The round that waits for this node's words; null: there is none.
  virtual ColumnRound* round() = 0;
  // Takes the totals that it lacks, those of its round, or those of an earlier cluster of this
  // process. Returns false if they cannot be right.
  virtual bool take(ColumnTotals totals) = 0;
  // All that neighbors may need. The first are those in use.
  virtual std::vector<ColumnTotals> totals() const = 0;

  // f_i over the scaled rows; valid until the scaling changes.
  //
  // Requires  the node has the scaling.
  // Errors    as make_objective().
  virtual LocalObjective& local() = 0;
  Objective& objective() { return *local().objective; }
};

}  // namespace starling::experiment
