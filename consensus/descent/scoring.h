#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "consensus/objectives/row_loss.h"
#include "consensus/objectives/test_rows.h"
#include "consensus/program/findings.h"

namespace starling::descent {

// Finds the TestFigures of the rows of all hosts, from a few sums of words modulo 2^64. Its owner
// makes these sums in any way, with masks:
//
//   while (!scoring.is_done()) scoring.take(sum_over_hosts(scoring.words()));
//
// The AUC needs the rank of each score among those of all hosts. So the hosts cut the range of the
// scores into cells, count the rows of each, and cut the fullest ones again. Each host then adds up
// the ranks of its events. The counts show no labels. Scores in one cell count as tied, which
// changes the AUC by about 1e-6; by more if a limit keeps the cells large.
//
// If all hosts that have rows have the same ones, these count once.
class Scoring {
 public:
  using Words = std::vector<std::uint64_t>;

  // scores  for each row one, or one for each class. A label between two classes is a share.
  // classes  0: a regression
  Scoring(RowLoss loss, std::size_t classes, TestRows rows, std::vector<double> scores);

  bool is_done() const { return stage_ == Stage::done; }
  Words words() const;
  void take(std::span<const std::uint64_t> totals);
  const TestFigures& figures() const { return figures_; }

 private:
  enum class Stage { totals, spread, cells, ranks, done };
  // Of the keys, which are in the order of the scores.
  struct Cell {
    std::uint64_t first, last;
    std::uint64_t mass = 0;  // the weight of its rows, as a share of 2^62
    bool is_new = true;      // the mass is not known yet
  };

  double label(std::size_t row) const { return rows_.data.label[row]; }
  double weight(std::size_t row) const { return rows_.data.weight ? rows_.data.weight[row] : 1; }
  std::vector<double> own_totals() const;
  void add_class(std::size_t row, std::vector<double>& totals) const;
  void take_totals(std::span<const std::uint64_t> words);
  std::vector<double> own_spread() const;
  void begin_cells();
  bool cut_cells();
  template <class Visit>
  void for_each_cell_of_row(Visit visit) const;
  Words own_masses() const;
  double own_ranks() const;

  const RowLoss loss_;
  const std::size_t classes_, outputs_;
  const TestRows rows_;
  const std::vector<double> scores_;
  Stage stage_ = Stage::totals;
  std::vector<double> totals_;
  double least_rows_ = 1;
  std::vector<std::pair<std::uint64_t, std::size_t>> keys_;  // with their rows, ascending
  std::vector<Cell> cells_;
  int cuts_ = 0;
  TestFigures figures_;
};

}  // namespace starling::descent
