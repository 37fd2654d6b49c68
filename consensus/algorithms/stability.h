#pragma once

#include <Eigen/Core>
#include <array>
#include <functional>
#include <optional>

#include "consensus/program/run_parameters.h"

namespace starling::algorithms {

// All nodes on the objectives f_i(x) = h_i x^2 / 2, on which a step is linear. A Block has a row
// for each node, and a column for each of several runs.
struct LinearCluster {
  using Block = Eigen::Array<double, Eigen::Dynamic, Eigen::Dynamic, Eigen::RowMajor>;

  std::array<Block, 3> states;             // x comes first
  Block h;                                 // so the gradient at x is h * x
  std::function<Block(const Block&)> mix;  // of this step
  // If only the columns of W sum to one: the sums of the mix's rows, and the limit of the weights
  // of push-sum. Otherwise 1.
  Block row_sums, weights;
};

// The update equations of an algorithm, as they act on a LinearCluster.
struct Recursion {
  enum class Last { free, zero_mean };  // zero_mean: an invariant of the last state
  // The curvature that limits the step: that of the steepest node, of the mean, or each node's own.
  enum class Follows { steepest, mean, own };

  int states;
  Last last;
  void (*step)(const RunParameters&, LinearCluster&);
  Follows follows = Follows::steepest;
};

// Whether the spectral radius of the recursion is at most 1, with the mix and the step size of the
// parameters, for equal and for unequal curvatures between mu and L. This is evidence, not a proof:
// it tries a few divisions of the nodes into flat and steep ones.
//
// effort  the share of the usual work that this call may take
// Keeps   equal parameters give the same answer on every machine.
// Cost    milliseconds on a small graph, and at most a few tenths of a second.
bool is_stable(const Recursion& recursion, const RunParameters& parameters, double effort = 1);

// The step size that the rule has put into the parameters if it is stable, else a shorter one that
// is. None if no useful step size is stable.
std::optional<double> stable_step_size(const Recursion& recursion, RunParameters parameters,
                                       double effort = 1);

// Of gradient_tracking, and of the algorithms that equal it with one gradient of all rows per step.
extern const Recursion tracking_recursion;

}  // namespace starling::algorithms
