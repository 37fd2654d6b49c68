#pragma once

#include <cmath>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "consensus/execution/lockstep.h"
#include "tools/sim/simulate.h"

namespace starling::tools {

using Values = std::vector<double>;
using Members = std::vector<std::uint32_t>;  // ids of nodes

// The bytes that a node would send over a network, with the headers of its frames.
CostShares sent_bytes(const NodeCosts& costs);

// The consensus error of weighted models, by Welford's update. Sums of squares would
// lose an error below 1e-8 of the mean.
class ModelSpread {
 public:
  template <class Real>
  void add(const Real* x, std::size_t size, double weight) {
    mean_.resize(size);
    mass_ += weight;
    for (std::size_t k = 0; k < size; ++k) {
      const double apart = static_cast<double>(x[k]) - mean_[k];
      mean_[k] += weight / mass_ * apart;
      squares_ += weight * (1 - weight / mass_) * apart * apart;
    }
  }
  // sqrt(sum_i pi_i |x_i - mean|^2), as in summarize().
  double consensus_error() const { return std::sqrt(squares_ / mass_); }

 private:
  Values mean_;
  double mass_ = 0, squares_ = 0;
};

// Objective and accuracy of a model, for the points of a curve.
class ModelQuality {
 public:
  explicit ModelQuality(Cluster& cluster);

  // Of the model sum / mass, rounded to Real.
  template <class Real>
  void add_figures(Json& point, const Values& sum, double mass);
  // One list for each figure of the points, and `optimum`: f at the optimum of a reference problem,
  // or null.
  template <class Real>
  Json as_curve(const std::vector<Json>& points);

 private:
  template <class Real>
  double objective_at(const std::vector<Real>& x);

  Cluster& cluster_;
  std::vector<NodeId> honest_;
  std::optional<Dataset> test_;
};

// How far a run in lockstep has come after some of its steps, and what that has cost.
//
//   objective   f(mean), as in summarize(), but in the precision of the run
//   consensus_error   as in summarize()
//   accuracy    of the mean on local.test_data, if there is such a file
//   gossip_steps, gradients      of the node with the most
//   messages, bytes              of all nodes
//   busiest_bytes                of the node with the most
//
// Costs exclude the checks of the target. The first ten steps are points, then every step that is a
// tenth larger than the one before, so that an evaluation over all rows costs little.
template <class Real>
class Curve {
 public:
  Curve(Cluster& cluster, Lockstep<Real>& executor);

  // Node i begins this step, or has ended. All nodes call this in their order.
  void visit(NodeId i, std::uint64_t step);
  // Adds the result of the run as the last point. Returns ModelQuality::as_curve().
  Json finish();

 private:
  void add_point(std::uint64_t step);

  Cluster& cluster_;
  Lockstep<Real>& executor_;
  ModelQuality quality_;
  std::uint64_t next_ = 0;  // the next step that is a point
  Values mean_;
  double mass_ = 0;  // of the nodes in mean_
  ModelSpread spread_;
  std::uint64_t gossip_steps_ = 0, gradients_ = 0, messages_ = 0, bytes_ = 0, busiest_bytes_ = 0;
  std::vector<Json> points_;
};

}  // namespace starling::tools
