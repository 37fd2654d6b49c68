#pragma once

#include <coroutine>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "consensus/mixing/sum_route.h"
#include "consensus/objectives/objective.h"
#include "consensus/program/compressed_mix.h"
#include "consensus/program/piggyback.h"
#include "consensus/program/run_parameters.h"
#include "consensus/program/short_mix.h"
#include "consensus/program/vector.h"

namespace starling::program {

// A mix or a gradient that an algorithm has started and may await. It owns its buffers, so it can
// outlive the program. The context reuses it when neither program nor executor holds it.
template <class Real>
struct Operation {
  Vector<Real> result;  // complete once finished
  bool finished = false;
  std::exception_ptr error;        // rethrown at the co_await
  std::coroutine_handle<> waiter;  // the coroutine that awaits it
  bool held_by_program = false;
  bool held_by_executor = false;
};

// One mix. The context fills y[0]; the executor makes `steps` gossip steps, with y_k in y[k %
// size].
//
// On a static graph two buffers suffice: a neighbor's y_k shows that it has used our y_{k-1}. On a
// changing graph every y_k has its own buffer, if the executor repeats rounds.
template <class Real>
struct MixOperation : Operation<Real> {
  std::uint32_t stream = 0;       // index of this mix within the view, the same on all nodes
  std::uint64_t round = 0;        // the first gossip round: gossip step k uses W_{round + k}
  int steps = 0;                  // K
  const MixPlan* plan = nullptr;  // null: only the piggyback travels. Valid until the mix finishes.
  bool monitors = false;          // belongs to the monitor, not to the algorithm
  std::vector<Vector<Real>> y;
  CompressedMix<Real> compressed;     // with a codec; y[0] is then what its neighbors read
  Piggyback* piggyback = nullptr;     // may be null
  std::shared_ptr<ShortMix> rounded;  // not null: it has the values, and y has only their words

  // Not null: an exact sum, whose y hold words or limbs instead of Real values.
  const SumRoute* sum() const { return plan ? plan->sum.get() : nullptr; }
  // The plan's factor of the w_ij (0 without a plan), and its momentum in gossip step k.
  double scale() const { return plan ? plan->scale : 0; }
  double omega(std::uint32_t k) const {
    return plan && k < plan->omega.size() ? plan->omega[k] : 0;
  }
  Vector<Real>& at(std::uint32_t k) { return y[k % y.size()]; }  // y_k

  bool has_words() const { return sum() || rounded; }
  // Gossip step k of an exact sum or a short mix, on `count` entries of y from `first` on. Returns
  // false if a word of a short mix is not finite.
  bool step_on_words(std::uint32_t k, std::span<const double> weights, const Real* own,
                     const std::vector<const void*>& sources, std::size_t first, std::size_t count,
                     Real* out) const {
    constexpr std::size_t kPerWord = sizeof(std::uint64_t) / sizeof(Real);
    if (rounded)
      return rounded->step(scale(), omega(k), weights, own, sources, first / kPerWord,
                           count / kPerWord, std::cmp_equal(k + 1, steps) ? nullptr : out);
    sum()->step(k, weights, own, sources, count * sizeof(Real), out);
    return true;
  }
};

// A gradient. If the objective takes the local steps itself, the result is where they end.
template <class Real>
struct GradientOperation : Operation<Real> {
  Vector<Real> at;  // a copy, because x may change immediately
  Sampling sampling;
  std::uint64_t draw;                               // index of the mini-batch
  double value = 0;                                 // f_i(at)
  std::optional<starling_local_steps> steps;        // evaluate() sets draw and scale
  std::optional<starling_derivatives> derivatives;  // replaces `at` and the result; not scaled
  std::span<const std::uint32_t> columns;           // of these derivatives; empty: all
  std::function<void(Objective&)> job;              // if set, it replaces all of the above
  bool monitors = false;                            // belongs to the monitor, not to the algorithm
  bool may_be_late = false;  // the executor may answer with an earlier gradient
  bool late = false;         // it has done so
};

// Computes a gradient operation for the objective scale * f_i (Mixing::objective_scale).
template <class Real, class Function>
void evaluate(Function& objective, double scale, GradientOperation<Real>& operation) {
  const auto& [batch, seed] = operation.sampling;
  if constexpr (std::is_same_v<Function, Objective>)
    if (operation.job) return operation.job(objective);
  if (operation.derivatives)
    return objective.template derivatives<Real>(*operation.derivatives, operation.columns);
  if (operation.steps) {
    operation.steps->batch = batch;
    operation.steps->seed = seed;
    operation.steps->step = operation.draw;
    operation.steps->scale = scale;
    operation.result = operation.at;
    operation.value = scale * objective.local_steps(*operation.steps, operation.result.data());
    return;
  }
  const Real* const x = operation.at.data();
  Real* const gradient = operation.result.data();
  if (const auto& noisy = objective.private_gradients()) {
    noisy->compute(objective, x, operation.draw, batch, gradient);
    operation.value =
        0 * static_cast<double>(operation.at.sum());  // tells only whether x is finite
  } else {
    operation.value = batch == 0
                          ? objective.gradient(x, gradient)
                          : objective.stochastic_gradient(x, seed, operation.draw, batch, gradient);
  }
  if (scale == 1) return;
  operation.value *= scale;
  operation.result *= static_cast<Real>(scale);
}

// Seconds since the start of a view: all, and those in which a mix of the algorithm was under way.
struct MixingTime {
  double all = 0, mixing = 0;
};

// What an executor does for the context of one node.
//
// Threads   the one that runs the program makes all calls.
template <class Real>
class Executor {
 public:
  virtual ~Executor() = default;
  // y[0] is allocated. The context is about to fill it in ascending order.
  virtual void start_mix(MixOperation<Real>& operation) = 0;
  // The first `count` values of y[0] are final.
  virtual void filled(MixOperation<Real>& operation, std::size_t count) = 0;
  // Computes operation.value and operation.result; may finish the operation before it returns.
  virtual void start_gradient(GradientOperation<Real>& operation) = 0;
  // Whether a neighbor may ask again for any y_k of a mix on a changing graph.
  virtual bool repeats_rounds() const { return true; }
  // This node's objective, if it takes the local steps itself. Between two steps it is idle.
  virtual Objective* taker_of_steps() const { return nullptr; }
  virtual starling_data data() const { return {}; }  // of this objective
  virtual CellLimits cell_limits() const { return {}; }
  // A value below 64 that depends on the time. A node records it, and a replay returns it again.
  virtual unsigned timed(unsigned value) { return value; }
  virtual MixingTime mixing_time() const { return {}; }
};

// An operation in flight. Await it when the value is needed. The value lives as long as the
// Pending:
//
//   x = co_await self.mix(v);                 swaps pointers, copies nothing
//   auto mixing = self.mix(v); ...; const auto& mixed = co_await mixing;
template <class Real>
class [[nodiscard]] Pending {
 public:
  explicit Pending(Operation<Real>& operation) : operation_(&operation) {
    operation.held_by_program = true;
  }
  Pending(Pending&& other) noexcept : operation_(std::exchange(other.operation_, nullptr)) {}
  Pending& operator=(Pending&&) = delete;
  ~Pending() {
    if (!operation_) return;
    operation_->held_by_program = false;
    operation_->waiter = nullptr;
  }

  bool await_ready() const { return operation_->finished; }
  void await_suspend(std::coroutine_handle<> waiter) { operation_->waiter = waiter; }
  Vector<Real>&& await_resume() {
    if (operation_->error) std::rethrow_exception(std::exchange(operation_->error, nullptr));
    return std::move(operation_->result);
  }
  const Operation<Real>& operation() const { return *operation_; }

 private:
  Operation<Real>* operation_;
};

}  // namespace starling::program
