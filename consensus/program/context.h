#pragma once

#include <algorithm>
#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "consensus/mixing/contraction_recorder.h"
#include "consensus/mixing/drift_meter.h"
#include "consensus/program/fit.h"
#include "consensus/program/operation.h"
#include "consensus/program/program.h"
#include "consensus/program/run_parameters.h"
#include "consensus/program/snapshot.h"
#include "consensus/program/sum_masks.h"

namespace starling::program {

// The number of gossip rounds, from round t on, until a value from any node has reached all nodes.
int rounds_across(const RunParameters& parameters, std::uint64_t t);

// Everything that an algorithm may ask for, on one node. It has no socket, clock or thread.
//
// mix() and gradient() copy v and start at the call, so the algorithm may change v immediately.
//
// Requires  every node starts its mixes in the same order, and awaits all mixes of a step before
//           next_step().
// Threads   one.
template <class Real>
class Context {
 public:
  Context(const RunParameters& parameters, std::uint64_t dimension, std::size_t chunk_values,
          Pool& pool, Executor<Real>& executor);

  // --- for algorithms

  // A named vector that lives longer than a step. It has d values, or `size`. At its first use in a
  // view it is zero, except for "x", the model.
  Vector<Real>& state(std::string_view name) {
    return state(name, static_cast<Eigen::Index>(dimension_));
  }
  Vector<Real>& state(std::string_view name, Eigen::Index size);
  // True until the first next_step() of a view.
  bool fresh() const { return fresh_; }
  // The step size of this step, by the schedule; exact: before it is rounded to Real.
  Real step_size() const { return static_cast<Real>(exact_step_size()); }
  double exact_step_size() const;
  // The same without the schedule.
  double start_step_size() const {
    return expects_late_ ? step_size_ * parameters_->late_step_factor : step_size_;
  }
  int local_steps() const { return parameters_->local_steps * stride_; }
  const Constants& constants() const { return parameters_->constants; }
  // Random numbers of this node and step, the same in every executor.
  RandomStream random(Purpose purpose) const {
    return {parameters_->sampling.seed, purpose, rank_, static_cast<std::uint32_t>(step_)};
  }

  // The average of v over the graph, by the configured mixer.
  template <class Expression>
  Pending<Real> mix(const Eigen::MatrixBase<Expression>& v) {
    return mix(v, plan().steps());
  }
  // The same with another number of gossip steps. On a static graph only the plan's own number
  // averages as promised.
  template <class Expression>
  Pending<Real> mix(const Eigen::MatrixBase<Expression>& v, int steps);
  // The same with 16 bits per value. Afterwards, `rounded` has the result.
  //
  // Requires  no codec, robust rule, relay or parcels. On a changing graph, Copy::none.
  Pending<Real> mix_short(const Column& v, int steps, std::shared_ptr<ShortMix> rounded,
                          ShortMix::Copy copy);
  // grad f_i(v) of this node's objective; of the next mini-batch, if the run uses mini-batches.
  // With late gradients (shared.synchrony), it may be an earlier gradient, corrected for v.
  template <class Expression>
  Pending<Real> gradient(const Eigen::MatrixBase<Expression>& v) {
    return gradient(v, parameters_->sampling, nullptr, true);
  }
  // The same again, of the mini-batch of the latest gradient.
  template <class Expression>
  Pending<Real> gradient_of_same_rows(const Eigen::MatrixBase<Expression>& v) {
    if (parameters_->sampling.batch > 0) --draws_;
    return gradient(v);
  }
  // The same of batch number k in a fixed division of the rows. Only the last batch may be smaller.
  // It is never late.
  template <class Expression>
  Pending<Real> gradient_of_batch(const Eigen::MatrixBase<Expression>& v, std::uint64_t k) {
    draws_ = k;  // the first epoch
    return gradient(v, parameters_->sampling);
  }
  std::uint64_t rows() const { return data().rows; }  // 0: the objective has no data
  starling_data data() const { return executor_.data(); }
  CellLimits cell_limits() const { return executor_.cell_limits(); }
  // grad f_i(v) over all rows. It is never late.
  template <class Expression>
  Pending<Real> full_gradient(const Eigen::MatrixBase<Expression>& v) {
    return gradient(v, Sampling{});
  }
  // Whether the objective takes all local steps itself, in one operation that begins at v. The
  // vectors that `steps` points to must not change until it has finished. If the objective can keep
  // those of the optimizer, only save() brings them up to date here.
  bool objective_takes_steps() const { return executor_.taker_of_steps() != nullptr; }
  template <class Expression>
  Pending<Real> local_steps(const Eigen::MatrixBase<Expression>& v,
                            const starling_local_steps& steps) {
    return gradient(v, parameters_->sampling, &steps);
  }
  // Computes an expression now and stores it in a scratch vector.
  template <class Expression>
  Vector<Real> evaluate(const Eigen::MatrixBase<Expression>& v) {
    Vector<Real> result(pool_, v.size());
    result = v;
    return result;
  }
  // sum_k a_k b_k, in double and in a fixed order.
  double dot(const Vector<Real>& a, const Vector<Real>& b) const {
    return program::dot(a.data(), b.data(), static_cast<std::size_t>(a.size()));
  }

  // Ends the step. False if all nodes have agreed to stop.
  struct NextStep {
    Context& context;
    bool await_ready() const noexcept { return false; }
    void await_suspend(std::coroutine_handle<> program) { context.park(program); }
    bool await_resume() {
      context.fresh_ = false;
      context.rethrow_unseen_errors();
      return context.continue_;
    }
  };
  NextStep next_step() { return NextStep{*this}; }

  // --- for algorithms on exact sums, which use these through consensus/descent/

  const MixPlan& sum_plan() const { return plan().sum ? plan() : parameters_->sums; }
  // Counts a sum. Each of its pieces then travels by sum(), along the route of that plan or one of
  // its trees. The route also reads the result.
  void begin_sum();
  Pending<Real> sum(std::span<const std::uint64_t> words, const MixPlan& way);
  const SumMasks* masks() const { return masks_; }  // null: the run has no keys
  // As Objective::derivatives(). What the arguments point to must live until it has finished.
  Pending<Real> derivatives(const starling_derivatives& wanted,
                            std::span<const std::uint32_t> columns = {});
  // Other work with the objective, on the thread of the gradients.
  Pending<Real> compute(std::function<void(Objective&)> job);
  // Replaces the penalties in the run parameters, also in those of later switches.
  void penalize(double l1, double l2);
  // If set, a sum leaves its words here and waits. Its owner adds them up with those of other fits.
  struct WaitingSum {
    std::span<std::uint64_t> words;
    std::coroutine_handle<> waiter;
    bool await_ready() const noexcept { return false; }
    void await_suspend(std::coroutine_handle<> program) { waiter = program; }
    void await_resume() const noexcept {}
  }* waiting_sum = nullptr;
  double share(NodeId rank) const;  // pi_i, the weight of f_i in the global objective
  NodeId rank() const { return rank_; }
  Fit& fit() { return fit_; }
  const Fit& fit() const { return fit_; }

  // --- for executors

  std::uint64_t dimension() const { return dimension_; }
  const RunParameters& parameters() const { return *parameters_; }
  Pool& pool() { return pool_; }
  unsigned timed(unsigned value) { return executor_.timed(value); }
  MixingTime mixing_time() const { return executor_.mixing_time(); }
  // With local_steps = "auto", a step is one gradient step, and the program takes so many at once.
  int stride() const { return stride_; }
  void set_stride(int stride) { stride_ = stride; }
  // Mixes an empty vector over `steps` gossip steps, so that only the piggyback travels. plan: how
  // its probe is mixed; null: the probe does not change.
  Pending<Real> mix_scalars(int steps, Piggyback& piggyback, const MixPlan* plan = nullptr);
  // Sets the number of the first step, so that no mini-batch is drawn twice in two views.
  void begin_at(std::uint64_t step);
  std::function<void()> before_sum;  // if set, begin_sum() calls it first
  void set_rank(NodeId rank) { rank_ = rank; }
  void set_masks(const SumMasks* masks) { masks_ = masks; }
  // How vectors are mixed from now on: by the run parameters, or by the latest tuning.
  const MixPlan& plan() const { return tuning_ ? tuning_->mix : parameters_->mix; }
  // Requires  all nodes call this at the same step, without a mix in flight, and restart the
  //           program, which reads its step size when it begins.
  void tune(Tuning tuning);
  // Replaces the run parameters between two steps. States and program continue; the rounds of a
  // schedule restart at 0. The parameters must outlive the context or the next adopt().
  void adopt(const RunParameters& parameters);
  // Takes shorter steps from now on, if the algorithm needs them for late gradients.
  void expect_late_gradients() { expects_late_ = true; }
  // Whether a gradient was late since the last call.
  bool take_late() { return std::exchange(late_, false); }
  // Begins a new view: keeps x, and sets every other state to zero. The caller then makes a new
  // program.
  void restart();
  // Before such a restart: takes an earlier x, and forgets what it has measured since.
  void return_to(Vector<Real> x);
  // Saves everything that one step hands to the next. Between two steps, without a mix in flight.
  void save(Snapshot& snapshot, ScalarArchive& archive);
  // Before the program is made; fresh() is then false.
  //
  // Errors    std::runtime_error if the snapshot belongs to another program.
  void restore(const Snapshot& snapshot, ScalarArchive& archive);
  // The next mix carries this piggyback. The first mix of each step has one.
  // shows_drift: that mix is the first one.
  void attach_piggyback(Piggyback* piggyback, bool shows_drift = true) {
    piggyback_ = piggyback;
    shows_drift_ = shows_drift;
  }
  // The executor calls finish() when the result is complete, and release() when no frame refers to
  // the operation any more.
  void finish(MixOperation<Real>& operation);
  void finish(GradientOperation<Real>& operation);
  void release(Operation<Real>& operation) { operation.held_by_executor = false; }

  // Coroutines whose operation has finished. The executor's loop resumes them.
  Queue<std::coroutine_handle<>>& ready() { return ready_; }
  // Whether the program waits in next_step() and all its mixes have finished.
  bool parked() const { return parked_ && open_mixes_ == 0; }
  // Lets next_step() return: true for one more step, false to end the program.
  void unpark(bool another_step);

  // The first gossip round of this step, or of the next one between two steps. All mixes of a step
  // begin with it, so a vector that is mixed once per step sees the rounds in order.
  std::uint64_t round() const { return round_; }
  std::uint64_t step() const { return step_; }  // this step, or, between two steps, the next one

  struct StateVector {
    std::string name;
    Vector<Real> value;
  };
  std::deque<StateVector>& states() { return states_; }
  Vector<Real>* find_state(std::string_view name);  // null: the algorithm has not used it
  ContractionRecorder& recorder() { return recorder_; }
  // |v - mix(v)|^2 of the first vector that the latest step mixed.
  double drift() const { return drift_meter_.latest(); }
  // Adds what a robust rule did with the neighbors' vectors in the latest mix.
  template <class RobustMix>
  void account(const RobustMix& mix) {
    outnumbered_ = mix.account(tallies_) || outnumbered_;
  }
  const std::vector<NeighborTally>& tallies() const { return tallies_; }
  // Whether some step refused more neighbors than may be Byzantine.
  bool outnumbered() const { return outnumbered_; }
  double last_value() const { return last_value_; }  // f_i at the latest gradient
  bool has_value() const { return has_value_; }      // false before the first gradient
  // Sequential exchanges of vectors, for the algorithm and for the monitor.
  const CostShares& gossip_steps() const { return gossip_steps_; }
  // Whether the next operations belong to the monitor.
  void set_monitors(bool monitors) { monitors_ = monitors; }
  std::uint32_t streams() const { return next_stream_; }  // mixes begun
  // Unlike those, equal on nodes with own steps. It never goes back, so it names a mask.
  std::uint32_t sums_begun() const { return sums_begun_; }

 private:
  template <class Expression>
  Pending<Real> gradient(const Eigen::MatrixBase<Expression>& v, const Sampling& sampling,
                         const starling_local_steps* steps = nullptr, bool may_be_late = false);
  void park(std::coroutine_handle<> program);
  MixOperation<Real>& begin_mix(Eigen::Index size, int steps);
  GradientOperation<Real>& begin_gradient(Eigen::Index size, const Sampling& sampling,
                                          const starling_local_steps* steps);
  static std::span<const Real> span_of(const Vector<Real>& v) {
    return {v.data(), static_cast<std::size_t>(v.size())};
  }
  void leave_states_with_objective(starling_local_steps& steps);
  void begin_compressed(MixOperation<Real>& operation);
  void wake(Operation<Real>& operation);
  // Throws the error of an operation that the program did not await.
  void rethrow_unseen_errors();

  const RunParameters* parameters_;
  // The latest first. A mix may still use the plan of the one before.
  std::unique_ptr<RunParameters> penalized_[2];
  std::uint64_t dimension_;
  std::size_t chunk_;
  NodeId rank_ = 0;
  Pool& pool_;
  Executor<Real>& executor_;
  double step_size_;
  std::shared_ptr<const Tuning> tuning_;
  std::deque<StateVector> states_;  // a deque keeps references to its elements valid
  void* outdated_[3] = {};          // the values of those states that the objective keeps
  std::vector<std::unique_ptr<MixOperation<Real>>> mixes_;
  std::vector<std::unique_ptr<GradientOperation<Real>>> gradients_;
  Queue<std::coroutine_handle<>> ready_;
  std::coroutine_handle<> parked_;
  bool fresh_ = true, continue_ = true;
  bool restored_ = false;  // until the program reaches its first next_step()
  Piggyback* piggyback_ = nullptr;
  bool shows_drift_ = true;
  std::uint32_t next_stream_ = 0, sums_begun_ = 0;
  std::uint64_t round_ = 0;
  std::uint64_t step_ = 0;
  int stride_ = 1;
  int open_mixes_ = 0;
  int compressed_mixes_ = 0;  // begun in this step
  CostShares gossip_steps_;
  bool monitors_ = false;
  std::uint64_t draws_ = 0;  // mini-batches drawn
  double last_value_ = 0;
  bool has_value_ = false;
  bool late_ = false, expects_late_ = false;
  const SumMasks* masks_ = nullptr;
  Fit fit_;
  ContractionRecorder recorder_;
  DriftMeter drift_meter_;
  std::vector<NeighborTally> tallies_;
  bool outnumbered_ = false;
};

template <class Real>
template <class Expression>
Pending<Real> Context<Real>::mix(const Eigen::MatrixBase<Expression>& v, int steps) {
  MixOperation<Real>& operation = begin_mix(v.size(), steps);
  operation.plan = &plan();
  operation.piggyback = std::exchange(piggyback_, nullptr);
  if (parameters_->codec && !monitors_) begin_compressed(operation);
  auto& compressed = operation.compressed;
  Vector<Real>& whole = compressed ? compressed.v() : operation.y[0];
  Pending<Real> pending(operation);
  executor_.start_mix(operation);
  // Chunk by chunk, so that the first chunk leaves while the next one is computed.
  const auto size = static_cast<std::size_t>(v.size());
  for (std::size_t begin = 0; begin < size; begin += chunk_) {
    const std::size_t count = std::min(chunk_, size - begin);
    const auto at = static_cast<Eigen::Index>(begin), length = static_cast<Eigen::Index>(count);
    whole.segment(at, length) = v.derived().segment(at, length);
    if (compressed) compressed.encode(static_cast<std::uint32_t>(begin / chunk_), operation.y[0]);
    if (begin + count == size) {
      if (steps == plan().steps()) recorder_.before(operation.stream, span_of(operation.y[0]));
      if (operation.piggyback && shows_drift_)
        drift_meter_.before(operation.stream, span_of(whole));
    }
    executor_.filled(operation, begin + count);
  }
  return pending;
}

template <class Real>
template <class Expression>
Pending<Real> Context<Real>::gradient(const Eigen::MatrixBase<Expression>& v,
                                      const Sampling& sampling, const starling_local_steps* steps,
                                      bool may_be_late) {
  GradientOperation<Real>& operation = begin_gradient(v.size(), sampling, steps);
  operation.may_be_late = may_be_late;
  operation.at = v;
  Pending<Real> pending(operation);
  executor_.start_gradient(operation);
  return pending;
}

extern template class Context<float>;
extern template class Context<double>;

}  // namespace starling::program
