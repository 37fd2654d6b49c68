#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "node/data/statistics.h"

namespace starling::data {

// Mean and population deviation of some rows.
struct Moments {
  double rows = 0, mean = 0, deviation = 0;

  // Those of the other rows; all of them if `part` cannot be a part.
  Moments without(const Moments& part) const;
};

// What a table has beyond the sums of its columns. These figures add up over sites as words, so
// they travel behind the same masks.
struct Census {
  static constexpr std::size_t kMostVariables = 1000, kMostClasses = 100;  // that it counts
  struct Sums {
    double sum = 0, squares = 0;
    Moments moments(std::uint64_t rows) const;
  };

  std::vector<Codes> codes;  // of each variable, and then of the label
  // The same places: the rows of the sites that have more than two values there.
  std::vector<std::uint64_t> varied;
  std::vector<std::uint64_t> classes;  // rows of each; with trials, failures and successes
  Sums label, time;
  double exposure = 0;

  std::vector<std::uint64_t> words() const;
  // The census with these words. Returns false unless it has the shape of this one.
  bool read(std::span<const std::uint64_t> words);
  void add(const Census& other);  // of the same shape
};

// Requires  a table that is encoded, but not scaled.
Census census_of(const Dataset& data);

// The figures of one site, or of all together.
struct Portrait {
  std::uint64_t rows = 0;
  Statistics statistics;
  Census census;  // without codes: it is not known

  Moments moments(std::size_t column) const;
  // The rows of each level of the category whose indicators begin at this column.
  std::vector<std::uint64_t> level_rows(const Variable& category, std::size_t column) const;
};
Portrait portrait_of(const Dataset& data);
// Of the rows of both. It has a census only if `a` has one.
Portrait joined(const Portrait& a, const Portrait& b);

}  // namespace starling::data
