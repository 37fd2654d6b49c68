#pragma once

#include <Eigen/Core>
#include <initializer_list>
#include <string_view>

#include "consensus/program/run_parameters.h"

namespace starling::algorithms {

using ModeMatrix = Eigen::Matrix<double, Eigen::Dynamic, Eigen::Dynamic, 0, 3, 3>;

// What one step of an algorithm does to one mode, from its update equations.
//
// If all nodes share one Hessian A, a step is linear and splits into independent modes: an
// eigenvalue l of A with an eigenvalue w of the mix P_K(W). Off the mean w lies in [mix.low,
// mix.high]. On the mean w = 1. There the last state must be constant (such as exact diffusion's
// y = 0), and is left out.
//
//   rate = the largest spectral radius over all modes: asymptotically, |error| shrinks by this
//          factor per step
//
// If the Hessians differ, the modes are coupled and the rate is an approximation. The tests state
// its error.
struct StepModes {
  int mixes;            // vectors mixed per step
  int beside_gradient;  // of these, in flight while the gradient is computed
  ModeMatrix (*step)(const RunParameters&, double w, double l);
  double weakest_mix = 1;         // the largest contraction per mix with which it converges
  std::string_view same_as = {};  // with one local step: this algorithm in other coordinates
};

// The rate of StepModes, for l in [mu, L], with the mix and the step size of the parameters.
// 1 or more means that the algorithm does not converge.
double rate_per_step(const StepModes& modes, const RunParameters& parameters);

// --- for the algorithms' entries

// A size x size matrix, row by row.
ModeMatrix mode_matrix(int size, std::initializer_list<double> entries);

// The same from what the next three states are, each a combination of the present ones.
using Combination = Eigen::RowVector3d;
inline Combination state_1() { return Combination::UnitX(); }
inline Combination state_2() { return Combination::UnitY(); }
inline Combination state_3() { return Combination::UnitZ(); }
ModeMatrix mode_matrix(const Combination& next_1, const Combination& next_2,
                       const Combination& next_3);

// E local steps  z+ = (1 - eta l) z - s  take x to  kept x - shifted s.
struct LocalPath {
  double kept = 1, shifted = 0;
};
LocalPath local_path(const RunParameters& parameters, double l);

}  // namespace starling::algorithms
