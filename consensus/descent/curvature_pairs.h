#pragma once

#include <vector>

#include "consensus/descent/problem.h"

namespace starling::descent {

// The memory of L-BFGS: the latest changes s of x and y of the gradient. They define an inverse
// Hessian that maps the latest y to its s, starting from a multiple of the inverse scales.
//
// With l1 or bounds, the direction stays where the objective is smooth. A coordinate that a
// gradient step would take to 0 or to its bound gets this step. The pairs apply to the others.
//
// Keeps     30 pairs; fewer, but at least 5, if they would exceed 1 GiB.
// Source    The two loops: [LiuNocedal1989].
class CurvaturePairs {
 public:
  CurvaturePairs(const Problem& problem, Fit& fit);
  CurvaturePairs(const CurvaturePairs&) = delete;
  CurvaturePairs& operator=(const CurvaturePairs&) = delete;

  static std::size_t capacity(std::uint64_t dimension);

  void set_scales(ColumnScales scales) { scales_ = std::move(scales); }
  bool empty() const { return pairs_.front().s.size() == 0; }
  void clear();
  void restart_in(const Column& units);  // the usual size of each variable
  // Ignores a pair along which f does not curve upward.
  void add(Column s, Column y);

  Direction direction(const Iterate& here) const;

 private:
  struct Pair {
    Column s, y;  // empty: unused
    double product = 0;
  };
  template <class Guess>
  static Column two_loops(const std::vector<Pair>& pairs, const Guess& guess, Column q);
  void step_within_ranges(const Column& x, const Column& slope, double factor,
                          Direction& direction) const;

  const Problem& problem_;
  std::vector<Pair> pairs_;  // the latest first
  ColumnScales scales_;
  double factor_ = 1;           // of the inverse scales, by the latest pair
  double least_curvature_ = 1;  // of all pairs so far, relative to the scales
};

}  // namespace starling::descent
