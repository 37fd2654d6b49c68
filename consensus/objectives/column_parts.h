#pragma once

#include <list>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "consensus/objectives/objective.h"

namespace starling::objectives {

// Rows with only some of their columns, which are numbered anew.
//
// Requires  the columns ascend, and end with the last one. The original rows outlive this object.
class SomeColumns {
 public:
  SomeColumns(const starling_data& all, std::span<const std::uint32_t> columns);
  SomeColumns(const SomeColumns&) = delete;
  SomeColumns& operator=(const SomeColumns&) = delete;

  const starling_data& data() const { return data_; }

 private:
  void take_entries(const starling_data& all, std::span<const std::uint32_t> columns);

  starling_data data_;
  std::unique_ptr<double[]> value_;
  std::unique_ptr<float[]> narrow_;
  std::unique_ptr<std::uint32_t[]> column_;
  std::vector<std::uint64_t> row_begin_;
  std::vector<double> penalty_, shift_, mean_, factor_;
};

// A linear model whose coefficients are 0 outside of some columns. On a copy of these columns, a
// pass reads fewer values, and finds more of its coefficients in the cache.
//
// Keeps     two copies, because a fit alternates between its working set and all used columns.
class ColumnParts {
 public:
  ColumnParts() = default;  // makes no copies, and widens the vectors instead
  ColumnParts(const starling_objective_vtable& table, const starling_objective_request& request);

  // As Objective::derivatives().
  template <class Real>
  void derivatives(Objective& whole, const starling_derivatives& wanted,
                   std::span<const std::uint32_t> columns);

 private:
  struct Part {
    Part(const starling_data& all, std::span<const std::uint32_t> some)
        : columns(some.begin(), some.end()), rows(all, some) {}
    std::vector<std::uint32_t> columns;
    SomeColumns rows;
    std::optional<Objective> objective;
  };
  Objective& copy_of(const starling_data& all, std::span<const std::uint32_t> columns);

  std::optional<starling_objective_vtable> table_;
  starling_objective_request request_{};
  std::string config_, local_;
  std::list<Part> parts_;  // the latest first
  std::vector<double> x_, gradient_;
};

}  // namespace starling::objectives
