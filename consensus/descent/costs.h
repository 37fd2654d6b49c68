#pragma once

#include <algorithm>
#include <cmath>

#include "consensus/program/run_parameters.h"

namespace starling::descent {

// What the parts of a fit take on one core. All nodes must decide alike, so these are no
// measurements: they follow from the ProblemSize, whose work is rounded up by a mean factor of 1.4.

// Products per second.
inline constexpr double kDensePassRate = 5e9, kSparsePassRate = 2e9, kVectorRate = 2e9;
inline constexpr double kHessianRate = 1.6e10, kNarrowHessianRate = 4e10, kCholeskyRate = 4e9;

inline double pass_seconds(const ProblemSize& size) {
  return static_cast<double>(size.gradient_work) / (size.sparse ? kSparsePassRate : kDensePassRate);
}

inline double cholesky_seconds(double d) { return d * d * d / 6 / kCholeskyRate; }

// Whether a pass takes a millisecond or more.
inline bool has_costly_passes(const ProblemSize& size) { return size.gradient_work >= 1 << 22; }

// The size and the cost of a Preconditioner, with a matrix for each output of a linear model.
class PreconditionerPlan {
 public:
  // A wide, dense model first tries a low rank, unless the whole matrix is cheap. A simulation
  // holds the preconditioners of all nodes.
  PreconditionerPlan(const ProblemSize& size, double outputs, double nodes, bool is_first)
      : size_(size),
        outputs_(outputs),
        nodes_(nodes),
        d_(static_cast<double>(size.dimension) / outputs) {
    constexpr double kMostValues = 1 << 23, kMostOfAllNodes = 1 << 27;
    constexpr double kLeastRank = 32, kMostRank = 192, kLeastColumnsPerRank = 2.5;
    if (!has_costly_passes(size)) return;
    const double fitting =
        std::floor(std::min(kMostValues, kMostOfAllNodes / nodes) / outputs / d_);
    const double low = std::min({fitting, kMostRank, std::floor(d_ / kLeastColumnsPerRank)});
    if (fitting >= d_) rank_ = d_;
    const bool begins_low = is_first && low == kMostRank && !(is_whole() && is_cheap());
    if ((begins_low || !is_whole()) && low >= kLeastRank && !size.sparse) rank_ = low;
  }

  double rank() const { return rank_; }  // 0: there is no preconditioner
  bool is_whole() const { return rank_ == d_; }
  bool is_cheap() const {
    constexpr double kMostPasses = 8;
    return seconds() <= kMostPasses * pass_seconds(size_);
  }

  // How many of its rows a node puts into each sample. With s rows on all nodes, a step then leaves
  // about d / s of the distance to the optimal value. Many rows afford more: as many as take the
  // time of a few passes.
  double sampled_rows(double rows, double share) const {
    constexpr double kRowsPerColumn = 4, kRowsPerProbe = 16, kAffordableRank = 100,
                     kAffordableProbes = 16;
    return is_whole() ? std::max(kRowsPerColumn * d_ * share, kAffordableRank * rows / d_)
                      : std::max(kRowsPerProbe * rank_ * share, kAffordableProbes * rows / rank_);
  }

  // Of making it, adding it up between close nodes, and factoring it.
  double seconds() const {
    constexpr double kPasses = 2, kSecondsOfEntry = 5e-8, kRounding = 1.4;
    const double rows = static_cast<double>(size_.gradient_work) / 2 / d_ / outputs_ / kRounding;
    const double entries = is_whole() ? d_ * d_ / 2 : d_ * rank_;
    const double of_all = static_cast<double>(size_.hessian_work) / (outputs_ * (outputs_ + 1) / 2);
    const double multiplying = size_.sparse
                                   ? of_all / kHessianRate
                                   : kRounding * std::min(sampled_rows(rows, 1 / nodes_), rows) *
                                         entries / kNarrowHessianRate;
    const double factoring = is_whole() ? cholesky_seconds(d_) : entries * rank_ / kCholeskyRate;
    return kPasses * pass_seconds(size_) +
           outputs_ * (multiplying + kSecondsOfEntry * entries + factoring);
  }

 private:
  ProblemSize size_;
  double outputs_, nodes_, d_, rank_ = 0;
};

}  // namespace starling::descent
