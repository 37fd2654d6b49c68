#pragma once

#include <cstdint>

#include "topology/schedule.h"

namespace starling::topology {

// Measures of one directed W, which is a schedule of period 1.

// How many rounds shrink every disagreement by a given factor.
struct Agreement {
  double rounds = 0;     // a whole number; infinite if the nodes never agree
  bool checked = false;  // false: extrapolated, because a check would take too long
};

// The rounds K after which |W^K - its limit|_2 <= target. If only the columns of W sum to one, the
// same holds for the estimates of push-sum: |diag(W^K 1)^-1 W^K - J|_2 <= target.
//
// Requires  period 1; 0 < target < 1.
// Cost      a few seconds at most.
// Errors    GraphError for a graph that is not strongly connected.
Agreement rounds_to_agree(const Schedule& schedule, double target);

// The contraction of one mix with mixing.steps = "auto". Between gradient steps, more does not pay.
inline constexpr double kMixContraction = 0.05;

// The mean contraction per round on the way to kMixContraction. Unlike the slem, it includes the
// rounds in which the disagreement only travels.
double measured_rate(const Schedule& schedule);

// By how much a mix of K rounds magnifies a gradient step, if only the columns of W sum to one.
// With w_k = W^k 1, the weights of push-sum:
//
//   push = max over i and k >= K of w_K,i / w_k,i     a node divides the step by its weight
//   pull = max over i and k >= K of w_k,i / w_K,i     a node collects more than its share of the
//                                                     gradients
//
// push_pull moves the common model by u^T w times its step, where u weighs the models and w the
// gradients. That is tiny if the two gather at different ends of the graph. `overlap` bounds it.
struct PushGains {
  double push = 1, pull = 1, overlap = 1;
};
PushGains push_gains(const Schedule& schedule, std::uint64_t rounds);

}  // namespace starling::topology
