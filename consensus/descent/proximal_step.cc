#include "consensus/descent/proximal_step.h"

#include <algorithm>
#include <vector>

#include "consensus/descent/cholesky.h"

namespace starling::descent {

namespace {

class ProximalModel {
 public:
  ProximalModel(const Problem& problem, const Iterate& here, const Column& scaled,
                const Column& scales, double shift)
      : problem_(problem),
        scaled_(scaled),
        scales_(scales),
        shift_(shift),
        hessian_(scales.size(), scales.size()),
        z_(here.x),
        gradient_(here.gradient) {
    for (Index j = 0; j < z_.size(); ++j)
      for (Index i = 0; i < z_.size(); ++i)
        hessian_(i, j) = (scaled[packed_at(i, j)] + (i == j ? shift : 0)) / scales[i] / scales[j];
  }

  const Column& point() const { return z_; }

  // Minimizes along each coordinate in turn.
  void sweep() {
    for (Index k = 0; k < z_.size(); ++k) {
      const double up = z_[k] - (gradient_[k] + problem_.l1[k]) / hessian_(k, k);
      const double down = z_[k] - (gradient_[k] - problem_.l1[k]) / hessian_(k, k);
      move(k, std::clamp(up > 0 ? up : std::min(down, 0.0), problem_.lower[k], problem_.upper[k]));
    }
  }

  std::vector<Index> free_coordinates() const {
    std::vector<Index> free;
    for (Index k = 0; k < z_.size(); ++k)
      if (const auto [low, high] = problem_.smooth_range(k, z_[k], 0); low < z_[k] && z_[k] < high)
        free.push_back(k);
    return free;
  }

  // Moves the free coordinates toward their minimum, until one of them reaches 0 or a bound.
  // Returns whether they have arrived.
  bool solve_free() {
    const std::vector<Index> free = free_coordinates();
    const Column step = free_step(free);
    double length = 1, edge = 0;
    Index blocking = -1;
    for (const Index k : free) {
      const auto [low, high] = problem_.smooth_range(k, z_[k], 0);
      const double end = step[k] > 0 ? high : low;
      if (step[k] == 0 || (end - z_[k]) / step[k] >= length) continue;
      length = (end - z_[k]) / step[k];
      edge = end;
      blocking = k;
    }
    for (const Index k : free) {
      const auto [low, high] = problem_.smooth_range(k, z_[k], 0);
      move(k, k == blocking ? edge : std::clamp(z_[k] + length * step[k], low, high));
    }
    return blocking < 0;
  }

  // Whether no coordinate wants to leave 0 or its bound.
  bool others_stay() const {
    Column slope = problem_.subgradient(z_, gradient_);
    for (const Index k : free_coordinates()) slope[k] = 0;
    return largest_entry(slope) == 0;
  }

 private:
  void move(Index k, double to) {
    if (to != z_[k]) add_multiple(to - z_[k], &hessian_(0, k), z_.size(), gradient_.data());
    z_[k] = to;
  }

  Column free_step(const std::vector<Index>& free) const {
    const Index size = std::ssize(free);
    Column block(packed_size(size));
    for (std::size_t i = 0, at = 0; i < free.size(); ++i)
      for (std::size_t j = 0; j <= i; ++j)
        block[static_cast<Index>(at++)] = scaled_[packed_at(free[i], free[j])];
    const Column downhill = -scales_.cwiseProduct(problem_.subgradient(z_, gradient_));
    Column step = Column::Zero(z_.size());
    step(free) = PivotedCholesky(block, size, shift_, shift_ / 2).solve(downhill(free)).x;
    return scales_.cwiseProduct(step);
  }

  const Problem& problem_;
  const Column &scaled_, &scales_;
  const double shift_;
  DenseMatrix hessian_;
  Column z_, gradient_;  // x + p, and the gradient of the model there
};

}  // namespace

// If the rounds run out, p still descends, and the next step continues from there.
Column proximal_step(const Problem& problem, const Iterate& here, const Column& scaled,
                     const Column& scales, double shift) {
  constexpr int kMostRounds = 20, kSweeps = 50, kMostSystems = 20;
  ProximalModel model(problem, here, scaled, scales, shift);
  for (int round = 0; round < kMostRounds; ++round) {
    for (int sweep = 0; sweep < kSweeps; ++sweep) model.sweep();
    bool arrived = false;
    for (int system = 0; system < kMostSystems && !arrived; ++system) arrived = model.solve_free();
    if (arrived && model.others_stay()) break;
  }
  return model.point() - here.x;
}

}  // namespace starling::descent
