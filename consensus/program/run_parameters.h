#pragma once

#include <cmath>
#include <cstdint>
#include <limits>
#include <memory>
#include <string>
#include <vector>

#include "consensus/mixing/codec.h"
#include "consensus/mixing/mixing.h"
#include "consensus/objectives/row_loss.h"
#include "consensus/program/cost_shares.h"
#include "consensus/program/node_record.h"
#include "consensus/program/settings.h"

namespace starling::program {

// The rows that a gradient uses.
struct Sampling {
  std::uint64_t batch = 0;  // size of a mini-batch; 0: all rows
  std::uint64_t seed = 1;
};

// The terms of the objective without a gradient:  l1 sum_k |x_k|,  lower <= x_k <= upper.
struct Nonsmooth {
  double l1 = 0;
  double lower = -std::numeric_limits<double>::infinity();
  double upper = std::numeric_limits<double>::infinity();
  std::shared_ptr<const Box> box = {};  // null: the two bounds above hold for every k

  bool any() const { return l1 > 0 || std::isfinite(lower) || std::isfinite(upper) || box; }
  double least(std::size_t k) const { return box ? box->lower[k] : lower; }
  double most(std::size_t k) const { return box ? box->upper[k] : upper; }
};

// What a node does between two mixes.
struct LocalWork {
  int local_steps = 1;
  Sampling sampling;
  OptimizerSettings optimizer;
  StepScheduleSettings step_schedule;
  double pull = 0;  // toward the start of the local steps
  Nonsmooth nonsmooth;
  OuterSettings outer;
  double participation = 1;
};

struct AlgorithmChoice {
  std::string kind, reason;  // of an automatic choice; else empty
};

// What algorithms on exact sums know about the problem.
struct FitSettings {
  bool linear = false;      // a built-in linear model: f >= 0, and x has the shape of the columns
  bool classifies = false;  // of a linear model
  double l2 = 0;
  StopSettings stop;
  bool counts = false;             // a model with the logarithm as its link
  bool survival = false;           // a Cox model
  bool sandwich = false;           // robust standard errors
  bool may_take_sandwich = false;  // if the totals speak against the errors of the model
  bool validates = false;
  bool affords_hessian = false;  // the check of the optimum may use one
  bool quasi = false;            // standard errors with Pearson's dispersion
  bool confirms = false;         // the run ends with that check
  double tolerance = 1e-8;       // its target: (F - F*) / F*
  std::uint64_t handover = 0;    // the step at which the algorithm gives way to it; 0: never
  RowLoss loss = {};             // of a linear model other than Cox's, or of a network
  bool scores = false;           // the run ends with the figures of its test rows
  // Not 0: the columns were scaled before l2 was known. This is the usual curvature of the loss.
  double curvature_beside_l2 = 0;
  double least_gain = 0;  // a step that promises a smaller share of the objective ends the fit
  bool quadratic() const { return linear && loss == RowLoss::squared && !survival; }
};

// Everything that all nodes of a run agree on.
struct RunParameters : Mixing, LocalWork {
  Spectrum spectrum;  // the agreed interval; for a changing graph, only its rate
  MixPlan mix;
  MixPlan sums;             // of the check, if the algorithm itself has none
  int tracking_rounds = 0;  // of gossip_lbfgs on a schedule
  Codec codec;
  Constants constants;
  double curvature_ratio = 1;  // by which the Hessians of two nodes may differ in one direction
  NodeId diameter = 0;
  double step_size = 0;
  bool has_automatic_step = false, has_privacy_noise = false;
  bool has_coded_tracker = false;  // the steps follow a gradient that has passed the codec
  std::string step_doubt;       // a warning if the automatic step size may be unstable; else empty
  double late_step_factor = 1;  // of the step size, once a gradient has been late
  AlgorithmChoice algorithm;
  FitSettings fit;

  // Whether mini-batches leave out rows, so that no two steps round alike.
  bool has_noise() const {
    return sampling.batch > 0 && static_cast<double>(sampling.batch) < most_samples;
  }
};

// What follows from the spectrum. Replaced as a whole when the nodes learn a better interval.
struct Tuning {
  MixPlan mix;
  double step_size = 0;
  std::string step_doubt = {};  // as in RunParameters
};

// What a robust rule did with the vectors of one neighbor during the run.
struct NeighborTally {
  NodeId neighbor = 0;
  std::uint64_t steps = 0;    // vectors received
  std::uint64_t refused = 0;  // vectors with a value that is not finite
  std::uint64_t dropped = 0, clipped = 0, trimmed_coordinates = 0;  // as in Verdict
  bool operator==(const NeighborTally&) const = default;
};

// A change of graph or weights that all nodes have agreed on.
//
// At the first step of an agreement round, every node enters the digest of the switch that it is
// ready for. If the smallest and the largest digest are equal at the end of the round, all nodes
// switch at the same step. Algorithms continue: whatever the old W preserves (the mean of x, the
// sum of trackers), the new W preserves too.
//
// Requires  pi and the scale of the objectives do not change.
struct PlannedSwitch {
  std::uint64_t digest = 0;   // of the plan and of all records that it follows from; not 0
  std::uint64_t at_step = 0;  // switch when the first agreement round ends at or after this step
  std::string what;           // for the log: "kind = torus, weights = fdla"
  RunParameters parameters;
  Settings settings;  // from which they follow; only topology and mixing differ from the run's
};

}  // namespace starling::program
