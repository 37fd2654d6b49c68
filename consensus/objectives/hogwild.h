#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <span>
#include <string_view>
#include <vector>

#include "consensus/objectives/row_loss.h"
#include "consensus/objectives/rows.h"

namespace starling::objectives {

// How several threads update the same x.
enum class Sharing {
  hogwild,  // relaxed loads and stores: one of two simultaneous updates may be lost
  atomic,   // compare and exchange: no update is lost
  striped,  // locks the cache lines of a row
  locked    // locks all of x
};
// Errors    ObjectiveError if there is no such name.
Sharing find_sharing(std::string_view name);

// Stochastic gradient steps on single rows, by several threads on one x.
//
//   f(x) = 1/m sum_s loss(a_s.x) + l2/2 |x|^2
//        = 1/m sum_s [ loss(a_s.x) + l2/2 sum_{k in s} m/c_k x_k^2 ]
//
//   x_k <- (x_k - eta loss'(a_s.x) a_sk) / (1 + eta l2 m/c_k)       for the columns k of row s
//
// c_k is the number of rows with column k. Thus an update touches only the columns of its row, and
// the mean over all rows is unbiased. The L2 term is implicit: an explicit step would diverge in
// rare columns if eta > 2 c_k / (l2 m). Columns without rows shrink by 1 + eta l2 per update.
//
// With an intercept the columns are scaled (node/data/data.h). The updates remain those of SGD on
// the unscaled coefficients, so that eta keeps its meaning: column k moves 1/penalty_k as far. The
// intercept has no L2 term.
//
// One thread computes sequential SGD, with equal bits in every run. With several threads the result
// depends on timing.
//
// Shapes    x: columns x outputs, row by row. outputs = classes for cross entropy, otherwise 1.
// Requires  Sparse rows without repeated columns.
// Threads   `run` uses up to `threads`, each for 256 rows or more.
// Errors    ObjectiveError if the rows are dense or if threads = 0.
// Source    [RechtEtAl2011]. Departures: the L2 term is implicit, and `hogwild` may lose updates.
//           The paper adds atomically, as `atomic` does; that costs more time than the lost updates
//           (docs/internals/benchmarks.md).
class Hogwild {
 public:
  Hogwild(const DataRows& rows, RowLoss loss, double l2, Sharing sharing, std::uint32_t threads);

  std::uint64_t dimension() const { return frequency_.size() * outputs_; }
  // Makes one update for each row in `order`.
  void run(std::span<const std::uint64_t> order, double step_size, double* x);

  struct Column {
    double gain = 1;    // 1/penalty_k
    double shrink = 1;  // 1 / (1 + eta l2 m/c_k) for eta = step_size_
  };

 private:
  struct alignas(64) Line {
    std::mutex mutex;
  };
  void prepare(std::uint64_t updates, double step_size, double* x);
  template <class Slope>
  void share(const Slope& slope, std::span<const std::uint64_t> order, double step_size, double* x);
  template <class Change, class Slope, class Lock>
  void work(Slope slope, Lock lock, std::span<const std::uint64_t> order, double step_size,
            double* x);

  const DataRows& rows_;
  const RowLoss loss_;
  const double l2_;
  const Sharing sharing_;
  const std::uint32_t threads_;
  const std::uint64_t outputs_;
  std::vector<double> frequency_;  // c_k / m
  std::vector<Column> columns_;
  double step_size_ = 0;
  std::unique_ptr<Line[]> lines_;  // striped: one lock for each 64 bytes of x; locked: one lock
  alignas(64) std::atomic<std::uint64_t> next_{0};  // first row in `order` that no thread has taken
};

// The local steps of a node on single rows (key local.solver).
//
//   for e = 0 .. E-1:   x <- one Hogwild update for each row of mini-batch e
//                       x <- x - share shift
//
// Each row counts with the full step size, so a mini-batch of B rows moves x about B times as far
// as one gradient step. The shift (of exact_diffusion and k_gt) is dense, so all threads wait for
// each other after each mini-batch. Without a shift they never wait.
//
// Requires  Mini-batches. A batch size that exceeds the data selects all rows, shuffled.
// Errors    ObjectiveError if the optimizer is not plain sgd or if batch = 0.
class RowSteps {
 public:
  // Null unless local.solver asks for steps on single rows.
  static std::unique_ptr<RowSteps> make(const starling_objective_request& request,
                                        const DataRows& rows, RowLoss loss, double l2);

  // Makes the steps in place. Returns the last rows, at most 1024: evaluating f on more of them
  // would cost half as much as the steps.
  Batch take(const starling_local_steps& steps, BatchSampler& sampler, double* x);

 private:
  RowSteps(const DataRows& rows, RowLoss loss, double l2, Sharing sharing, std::uint32_t threads)
      : solver_(rows, loss, l2, sharing, threads), count_(rows.count()) {}

  Hogwild solver_;
  const std::uint64_t count_;
  std::vector<std::uint64_t> order_;  // rows drawn but not yet used
};

}  // namespace starling::objectives
