#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>

#include "node/data/statistics.h"
#include "node/shares/rows.h"

namespace starling::experiment {

// What the members know about their columns after a round: the statistics, and the census of a
// table. The words are the number of columns, whether values may be missing, the means, the
// deviations, the rows with a value if some may be missing, and then the census.
struct ColumnTotals : NamedWords {
  using NamedWords::NamedWords;
  explicit ColumnTotals(NamedWords named) : NamedWords(std::move(named)) {}

  static Words words_for(const Statistics& statistics, bool with_missing, const Words& census);
  // At most, for rows with so many columns, and a table with so many variables.
  static std::uint64_t most_words(std::uint64_t columns, std::uint64_t variables);
  bool has_columns(std::uint64_t columns) const;  // false also for words of another form

  // Requires  has_columns().
  Statistics statistics(std::uint64_t rows) const;
  std::span<const std::uint64_t> census() const;
  std::uint64_t digest() const;
};

// Of a run whose scaling needs no statistics.
ColumnTotals no_totals(std::uint64_t round);

// Adds up the columns of all members, in these phases:
//
//   exponents   the largest of each column, which sets the unit of its sums (statistics.h)
//   sums        of the columns with values, behind masks that cancel; they become the ColumnTotals
//
// Both are exact, so a conclusion depends only on the rows, and not on the way of the words.
class ColumnRound final : public Round {
 public:
  struct Rows {
    Dataset own;            // encoded, but not scaled
    std::uint64_t all = 0;  // the number of rows of all nodes
    // The census of some rows, from their own statistics; null: there is none.
    std::function<Words(const Dataset&, Statistics)> census = {};
    std::function<void(Words&)> mask = {};  // null: none
    // Visits the rows that count although their node is no member; null: there are none.
    std::function<void(std::span<const NodeId> members, const std::function<void(const Dataset&)>&)>
        for_each_absent = {};
  };
  // id  equal on all members, and another one whenever their rows or masks change
  ColumnRound(std::uint64_t id, Rows rows);

  static std::uint64_t name_of_totals(std::uint64_t id);
  std::uint64_t id() const override { return id_; }
  std::uint64_t totals_name() const override { return name_of_totals(id_); }
  std::uint64_t most_words() const override;
  const NamedWords& exponents() const override { return exponents_; }
  Words contribution() override;
  void combine(std::span<const std::uint64_t> more, std::uint64_t* into) const override;
  Words conclusion(Words combined, std::span<const NodeId> members) const override;
  bool take_exponents(Words words) override;

  // Both phases on one node.
  ColumnTotals alone(NodeId self);

 private:
  Words words_of(const Dataset& rows) const;
  std::vector<std::int16_t> unpacked() const;

  std::uint64_t id_;
  Rows rows_;
  Words own_exponents_;   // four in a word; empty: not computed
  NamedWords exponents_;  // of all
};

}  // namespace starling::experiment
