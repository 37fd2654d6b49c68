#pragma once

#include <cstddef>
#include <deque>
#include <utility>

#include "topology/weights/edge_flows.h"

namespace starling::topology {

// An inverse Hessian from the last steps and changes of the gradient, applied by the two-loop
// recursion. The recursion starts from diag(1 / (1 / scale + curvature)), which uses the part of
// the Hessian's diagonal that is known.
// Source    [LiuNocedal1989].
class FlowLbfgs {
 public:
  explicit FlowLbfgs(std::size_t most) : most_(most) {}
  bool empty() const { return pairs_.empty(); }

  // Ignores a pair without positive curvature.
  void add(Column step, Column change) {
    const double curvature = step.dot(change);
    if (!(curvature > 1e-10 * step.norm() * change.norm())) return;
    scale_ = curvature / change.squaredNorm();
    pairs_.push_back({std::move(step), std::move(change), 1 / curvature});
    if (pairs_.size() > most_) pairs_.pop_front();
  }

  Column apply(Column g, const Column& curvature) const {
    std::deque<double> alphas;
    for (auto pair = pairs_.rbegin(); pair != pairs_.rend(); ++pair) {
      alphas.push_front(pair->weight * pair->step.dot(g));
      g -= alphas.front() * pair->change;
    }
    g = g.cwiseQuotient((curvature.array() + 1 / scale_).matrix());
    for (const Pair& pair : pairs_) {
      const double beta = pair.weight * pair.change.dot(g);
      g += (alphas.front() - beta) * pair.step;
      alphas.pop_front();
    }
    return g;
  }

 private:
  struct Pair {
    Column step, change;
    double weight;  // 1 / (step . change)
  };
  std::size_t most_;
  std::deque<Pair> pairs_;
  double scale_ = 1;
};

}  // namespace starling::topology
