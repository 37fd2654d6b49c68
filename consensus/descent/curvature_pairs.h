#pragma once

#include <vector>

#include "consensus/descent/preconditioner.h"

namespace starling::descent {

// The memory of L-BFGS: the latest changes s of x and y of the gradient. They define an inverse
// Hessian that maps the latest y to its s, starting from a multiple of the inverse scales.
//
// With l1 or bounds, the direction stays where the objective is smooth. A coordinate that a
// gradient step would take to 0 or to its bound gets this step. The pairs apply to the others.
//
// Every node works through all pairs in each step, however few rows it has. More pairs save steps,
// but in a wide model they would cost more time and memory than the rows. With l1, the pairs of
// such a model hold only the coordinates that do not rest at 0, and so more of them fit.
//
// Keeps     30 pairs; fewer, but at least 5, if they would exceed 1 GiB. Those of a linear model
//           may exceed 64 MiB only while they have fewer values than a node's rows.
// Source    The two loops: [LiuNocedal1989].
class CurvaturePairs {
 public:
  CurvaturePairs(const Problem& problem, const ProblemSize& size, Fit& fit);
  CurvaturePairs(const CurvaturePairs&) = delete;
  CurvaturePairs& operator=(const CurvaturePairs&) = delete;

  static std::size_t capacity(const ProblemSize& size, bool linear);

  void set_scales(ColumnScales scales) { scales_ = std::move(scales); }
  const ColumnScales& scales() const { return scales_; }
  // Replaces the scales of a smooth problem, unless it is empty. It must outlive this object.
  void use_preconditioner(const Preconditioner& other) { preconditioner_ = &other; }
  void trust_preconditioner() { factor_ = 1; }  // a new one is at the right scale
  bool empty() const { return pairs_.front().values() == 0; }
  void clear();

  void find_direction(const Iterate& here, Direction& direction) const;
  // The same after a step, whose pair it adds unless f does not curve upward along it. It may take
  // the vectors of `before`, and leave those of the oldest pair there, so that a step allocates
  // nothing.
  void advance(const Iterate& here, Iterate& before, Direction& direction);

 private:
  struct Pair {
    Column s, y;
    Column entries;      // instead of both: k, s_k and y_k for some coordinates k, which ascend
    double product = 0;  // s . y

    Index values() const { return 2 * s.size() + entries.size(); }  // 0: unused
    Pair part(const std::vector<Index>& coordinates) const;
    Column field(Index which) const { return entries(Eigen::seqN(which, entries.size() / 3, 3)); }
  };
  bool has_preconditioner() const { return preconditioner_ && !preconditioner_->empty(); }
  void add_l2(double growth);
  Column few_entries(const Iterate& here, const Iterate& before) const;
  bool add(const Iterate& here, Iterate& before);
  void drop_old_pairs(Iterate& heir);
  template <class Guess>
  static void two_loops(const std::vector<Pair>& pairs, const Guess& guess, Column& q);
  // awake: empty, or the coordinates that may not rest.
  void find_direction(const Iterate& here, const Column& awake, Direction& direction) const;
  void step_within_ranges(const Iterate& here, const Column& awake, double factor,
                          Direction& direction) const;

  const Problem& problem_;
  const std::size_t capacity_;
  std::vector<Pair> pairs_;  // the latest first
  ColumnScales scales_;
  const Preconditioner* preconditioner_ = nullptr;
  double factor_ = 1;        // of the inverse scales, by the latest pair
  double l2_ = problem_.l2;  // for which the pairs hold
};

}  // namespace starling::descent
