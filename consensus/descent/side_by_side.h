#pragma once

#include <deque>
#include <functional>
#include <vector>

#include "consensus/objectives/shared_passes.h"
#include "consensus/program/context.h"

namespace starling::descent {

// Runs several fits of one linear model at the same time, each with its own weights of the rows.
//
// Each fit has a *lane*: a Context whose passes and sums only wait. When all lanes wait, one pass
// or one sum of the node serves them. So the solvers know nothing of each other, and several fits
// take hardly more hops than the slowest one.
//
// Invariant  what is served next depends only on what all nodes know, so their sums match.
template <class Real>
class SideBySide {
 public:
  // The context and the passes must outlive this object.
  SideBySide(Context<Real>& self, SharedPasses& passes) : self_(self), passes_(passes) {}

  // The lane reads the parameters until it is given others by Context::adopt().
  Context<Real>& add_lane(const RunParameters& parameters, std::vector<double> weights);
  // Runs job(k) in each lane k, to its end.
  //
  // Errors    those of the jobs, and WrongSum.
  Task<bool> run(std::function<Task<bool>(std::size_t)> job);

 private:
  struct Lane final : Executor<Real>, SumMasks {
    Lane(Context<Real>& self, const RunParameters& parameters, std::vector<double> its_weights);

    void start_mix(MixOperation<Real>&) override { throw std::logic_error("a lane only adds"); }
    void filled(MixOperation<Real>&, std::size_t) override {}
    void start_gradient(GradientOperation<Real>& operation) override { pass = &operation; }
    starling_data data() const override { return rows; }
    CellLimits cell_limits() const override { return limits; }
    void mask(std::uint32_t, std::span<std::uint64_t>) const override {}
    void spoil(std::uint32_t, std::span<std::uint64_t> words) const override {
      num_spoiled = words.size();
    }

    const std::vector<double> weights;
    starling_data rows;
    const CellLimits limits;
    Context<Real> context;
    GradientOperation<Real>* pass = nullptr;  // for which it waits
    Context<Real>::WaitingSum sum;
    mutable std::size_t num_spoiled = 0;  // the last words of that sum
  };

  bool wants_all_columns(const Lane& lane) const;
  Task<bool> pass_for(std::vector<Lane*> lanes);
  Task<bool> sum_for(std::vector<Lane*> lanes);

  Context<Real>& self_;
  SharedPasses& passes_;
  std::deque<Lane> lanes_;
};

}  // namespace starling::descent
