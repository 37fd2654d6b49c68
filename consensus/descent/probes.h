#pragma once

#include <optional>

#include "consensus/descent/conjugate_steps.h"
#include "consensus/descent/global_objective.h"
#include "consensus/objectives/reproducible.h"

namespace starling::descent {

// Measures how far F can still fall from a point, by its gradients at points nearby.
//
// A *probe* goes downhill along one direction, as far as it takes to bend F by a millionth of its
// size. So it needs no units, and sees what a Hessian hides:
//
//   flat valleys    A Hessian squares the condition of the data. A probe that is 1e10 times as long
//                   as the others does not.
//   one extreme row Its curvature dwarfs the rest, but vanishes on the way down.
//   kinks           There, each probe promises a good part of its bend.
//
// The directions are conjugate, so their gains add up to that of Newton's step. They go on until a
// bound of gap_bound.h covers the rest. Along the way, the values of a user's function must change
// as its gradient says.
//
// Cost      one or two sums for each direction, and at most d directions unless a bound is met. A
//           Hessian leaves about three. A function that is no linear model adds about six sums.
template <class Real>
class Probes {
 public:
  enum class Finding { optimum, descent, wrong_gradient, undecided };

  // scales   of a linear model
  Probes(GlobalObjective<Real>& f, const starling_data& data, ColumnScales scales);

  // A Hessian of `here` speeds this up. With Finding::descent, `way` leads down.
  Task<Finding> examine(Iterate& here, Direction& way);
  double negligible() const { return negligible_; }  // a gain, at the latest point

 private:
  struct Probe : Secant {
    double excess = 0;  // of the change of f over the mean of the slopes at both ends
  };
  void set_limits(const Iterate& here);
  double energy() const;  // that a probe aims at
  Task<bool> find_units(Iterate& here);
  Task<std::optional<Probe>> measure(const Iterate& here, Column s);
  Task<bool> compare_with_values(const Iterate& here, const Probe& probe);
  Task<bool> follow(const Iterate& here, ConjugateSteps& model);
  Task<bool> is_too_coarse();

  GlobalObjective<Real>& f_;
  const Problem& problem_ = f_.problem();
  const starling_data data_;
  ColumnScales scales_;
  Column units_;  // how far each variable moves in a probe of all; only without a linear model
  Column bends_;  // the diagonal of the scales, but 0 where these probes have met no curvature
  SplitMix64 signs_{0};
  double size_ = 0, first_size_ = 0, rounding_ = 0, negligible_ = 0;
  double stretch_ = 1;  // of the latest probe, beyond what the scales suggest
  bool has_wrong_gradient_ = false, bends_down_ = false;
};

}  // namespace starling::descent
