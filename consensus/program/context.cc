#include "consensus/program/context.h"

#include <cstring>
#include <span>
#include <stdexcept>

#include "consensus/program/step_schedule.h"

namespace starling::program {

namespace {

// An operation that neither the program nor the executor uses any more, or a new one.
template <class Operation>
Operation& unused(std::vector<std::unique_ptr<Operation>>& operations) {
  Operation* found = nullptr;
  for (auto& old : operations)
    if (!old->held_by_program && !old->held_by_executor && !old->error) found = old.get();
  if (!found) {
    operations.push_back(std::make_unique<Operation>());
    found = operations.back().get();
  }
  found->finished = false;
  found->error = nullptr;
  found->held_by_executor = true;
  return *found;
}

const std::string kCopies = "copy.";  // the states of CompressedMix

}  // namespace

int rounds_across(const RunParameters& parameters, std::uint64_t t) {
  if (!parameters.schedule) return std::max<int>(static_cast<int>(parameters.diameter), 1);
  const std::uint64_t most = 1000 + 100 * std::uint64_t{parameters.matrix.graph.nodes()};
  const auto rounds = reach(*parameters.schedule, t, most);
  if (!rounds)
    throw SettingsError("shared.topology: information does not reach every node within " +
                        std::to_string(most) + " rounds of this schedule");
  return std::max(static_cast<int>(*rounds), 1);
}

template <class Real>
Context<Real>::Context(const RunParameters& parameters, std::uint64_t dimension,
                       std::size_t chunk_values, Pool& pool, Executor<Real>& executor)
    : parameters_(&parameters),
      dimension_(dimension),
      chunk_(std::max<std::size_t>(chunk_values, 1)),
      pool_(pool),
      executor_(executor),
      step_size_(parameters.step_size) {}

template <class Real>
Vector<Real>* Context<Real>::find_state(std::string_view name) {
  for (StateVector& state : states_)
    if (state.name == name) return &state.value;
  return nullptr;
}

template <class Real>
Vector<Real>& Context<Real>::state(std::string_view name, Eigen::Index size) {
  if (Vector<Real>* const found = find_state(name)) return *found;
  states_.push_back({std::string(name), Vector<Real>(pool_, size)});
  states_.back().value.setZero();
  return states_.back().value;
}

template <class Real>
double Context<Real>::exact_step_size() const {
  const StepScheduleSettings& schedule = parameters_->step_schedule;
  return start_step_size() * (schedule.constant() ? schedule.scale : step_factor(schedule, step_));
}

template <class Real>
MixOperation<Real>& Context<Real>::begin_mix(Eigen::Index size, int steps) {
  MixOperation<Real>& operation = unused(mixes_);
  operation.stream = next_stream_++;
  operation.round = round_;
  operation.steps = steps;
  operation.plan = nullptr;
  operation.piggyback = nullptr;
  operation.monitors = monitors_;
  operation.compressed.end();
  operation.rounded.reset();
  const bool keeps_all = parameters_->schedule && executor_.repeats_rounds();
  operation.y.resize(keeps_all ? static_cast<std::size_t>(steps) + 1 : 2);
  for (auto& y : operation.y)
    if (y.size() != size) y = Vector<Real>(pool_, size);
  operation.result = Vector<Real>();
  // Mixes in flight at the same time share their exchanges, and scalars alone do not count.
  if (size > 0 && open_mixes_++ == 0 && parameters_->matrix.graph.nodes() > 1)
    (monitors_ ? gossip_steps_.monitor : gossip_steps_.algorithm) +=
        static_cast<std::uint64_t>(steps);
  return operation;
}

// The vectors that a step mixes have copies of their own, in the order of their mixes.
template <class Real>
void Context<Real>::begin_compressed(MixOperation<Real>& operation) {
  const std::string copy = kCopies + std::to_string(compressed_mixes_++);
  const auto size = operation.y[0].size();
  operation.compressed.begin(parameters_->codec, {static_cast<std::size_t>(size), chunk_},
                             operation.round, state(copy, size), state(copy + ".apart", size));
}

// Only the first local steps of a program bring the vectors of the optimizer.
template <class Real>
void Context<Real>::leave_states_with_objective(starling_local_steps& steps) {
  if (outdated_[0])
    std::ranges::fill(steps.states, nullptr);
  else if (executor_.taker_of_steps()->keeps_states())
    std::ranges::copy(steps.states, outdated_);
}

template <class Real>
GradientOperation<Real>& Context<Real>::begin_gradient(Eigen::Index size, const Sampling& sampling,
                                                       const starling_local_steps* steps) {
  GradientOperation<Real>& operation = unused(gradients_);
  if (operation.at.size() != size) operation.at = Vector<Real>(pool_, size);
  if (operation.result.size() != size) operation.result = Vector<Real>(pool_, size);
  operation.sampling = sampling;
  operation.steps = steps ? std::optional(*steps) : std::nullopt;
  if (steps) leave_states_with_objective(*operation.steps);
  operation.monitors = monitors_;
  operation.late = false;
  operation.derivatives.reset();
  operation.job = nullptr;
  if (sampling.batch > 0)
    operation.draw = std::exchange(draws_, draws_ + (steps ? steps->steps : 1));
  return operation;
}

template <class Real>
Pending<Real> Context<Real>::mix_scalars(int steps, Piggyback& piggyback, const MixPlan* plan) {
  MixOperation<Real>& operation = begin_mix(0, steps);
  operation.plan = plan;
  operation.monitors = true;  // algorithms mix vectors
  operation.piggyback = &piggyback;
  Pending<Real> pending(operation);
  executor_.start_mix(operation);
  executor_.filled(operation, 0);
  return pending;
}

template <class Real>
Pending<Real> Context<Real>::mix_short(const Column& v, int steps,
                                       std::shared_ptr<ShortMix> rounded, ShortMix::Copy copy) {
  const std::size_t size = rounded->begin(v, copy) * sizeof(std::uint64_t) / sizeof(Real);
  MixOperation<Real>& operation = begin_mix(static_cast<Eigen::Index>(size), steps);
  operation.plan = &plan();
  operation.piggyback = std::exchange(piggyback_, nullptr);
  if (operation.piggyback && shows_drift_) drift_meter_.before(operation.stream, rounded->values());
  rounded->write_first(operation.y[0].data());
  operation.rounded = std::move(rounded);
  Pending<Real> pending(operation);
  executor_.start_mix(operation);
  executor_.filled(operation, size);
  return pending;
}

template <class Real>
void Context<Real>::begin_sum() {
  if (before_sum) before_sum();
  ++fit_.sums;
  ++sums_begun_;
}

template <class Real>
Pending<Real> Context<Real>::sum(std::span<const std::uint64_t> words, const MixPlan& way) {
  const SumRoute& route = *way.sum;
  const std::size_t size = route.bytes(words.size()) / sizeof(Real);
  MixOperation<Real>& operation = begin_mix(static_cast<Eigen::Index>(size), route.steps);
  operation.round = 0;
  operation.plan = &way;
  operation.piggyback = std::exchange(piggyback_, nullptr);
  route.write(words, rank_, operation.y[0].data());
  Pending<Real> pending(operation);
  executor_.start_mix(operation);
  executor_.filled(operation, size);
  return pending;
}

template <class Real>
Pending<Real> Context<Real>::derivatives(const starling_derivatives& wanted,
                                         std::span<const std::uint32_t> columns) {
  GradientOperation<Real>& operation = begin_gradient(0, {}, nullptr);
  operation.may_be_late = false;
  operation.derivatives = wanted;
  operation.columns = columns;
  Pending<Real> pending(operation);
  executor_.start_gradient(operation);
  return pending;
}

template <class Real>
Pending<Real> Context<Real>::compute(std::function<void(Objective&)> job) {
  GradientOperation<Real>& operation = begin_gradient(0, {}, nullptr);
  operation.may_be_late = false;
  operation.job = std::move(job);
  Pending<Real> pending(operation);
  executor_.start_gradient(operation);
  return pending;
}

template <class Real>
void Context<Real>::penalize(double l1, double l2) {
  penalized_[1] = std::exchange(penalized_[0], std::make_unique<RunParameters>(*parameters_));
  penalized_[0]->nonsmooth.l1 = l1;
  penalized_[0]->fit.l2 = l2;
  parameters_ = penalized_[0].get();
}

template <class Real>
double Context<Real>::share(NodeId rank) const {
  const std::vector<double>& scale = parameters_->objective_scale;
  return parameters_->matrix.stationary[rank] * (scale.empty() ? 1 : scale[rank]);
}

template <class Real>
void Context<Real>::finish(MixOperation<Real>& operation) {
  if (operation.result.size() > 0) --open_mixes_;
  if (operation.rounded) drift_meter_.after(operation.stream, operation.rounded->values());
  if (operation.result.size() > 0 && !operation.has_words()) {
    recorder_.after(operation.stream, span_of(operation.result));
    if (operation.compressed) operation.compressed.finish(operation.y[0], operation.result);
    drift_meter_.after(operation.stream, span_of(operation.result));
  }
  wake(operation);
}

template <class Real>
void Context<Real>::finish(GradientOperation<Real>& operation) {
  last_value_ = operation.value;
  has_value_ = true;
  late_ |= operation.late;
  operation.held_by_executor = false;
  wake(operation);
}

template <class Real>
void Context<Real>::wake(Operation<Real>& operation) {
  operation.finished = true;
  if (operation.waiter) ready_.push_back(std::exchange(operation.waiter, nullptr));
}

template <class Real>
void Context<Real>::park(std::coroutine_handle<> program) {
  parked_ = program;
  if (fresh_ || std::exchange(restored_, false)) return;
  round_ += static_cast<std::uint64_t>(plan().steps());
  step_ += static_cast<std::uint64_t>(stride_);
}

template <class Real>
void Context<Real>::unpark(bool another_step) {
  continue_ = another_step;
  compressed_mixes_ = 0;
  ready_.push_back(std::exchange(parked_, nullptr));
}

template <class Real>
void Context<Real>::rethrow_unseen_errors() {
  const auto rethrow = [](const auto& operations) {
    for (const auto& operation : operations)
      if (operation->error && !operation->held_by_program)
        std::rethrow_exception(std::exchange(operation->error, nullptr));
  };
  rethrow(mixes_);
  rethrow(gradients_);
}

template <class Real>
void Context<Real>::begin_at(std::uint64_t step) {
  step_ = step;
  draws_ = step * static_cast<std::uint64_t>(parameters_->local_steps);
}

template <class Real>
void Context<Real>::tune(Tuning tuning) {
  step_size_ = tuning.step_size;
  tuning_ = std::make_shared<const Tuning>(std::move(tuning));
}

template <class Real>
void Context<Real>::adopt(const RunParameters& parameters) {
  parameters_ = &parameters;
  if (const auto& chosen = penalized_[0]) penalize(chosen->nonsmooth.l1, chosen->fit.l2);
  tuning_.reset();
  step_size_ = parameters.step_size;
  round_ = 0;
  recorder_.clear();
  for (StateVector& state : states_)
    if (state.name.starts_with(kCopies)) state.value.setZero();  // they belong to the earlier W
}

template <class Real>
void Context<Real>::restart() {
  parked_ = nullptr;
  fresh_ = true;
  std::ranges::fill(outdated_, nullptr);
  fit_ = {};  // it refers to the variables of the earlier program
  for (StateVector& state : states_)
    if (state.name != "x") state.value.setZero();
}

template <class Real>
void Context<Real>::return_to(Vector<Real> x) {
  state("x").swap(x);
  last_value_ = 0;
  has_value_ = false;
  drift_meter_ = {};
  recorder_.clear();
}

template <class Real>
void Context<Real>::save(Snapshot& snapshot, ScalarArchive& archive) {
  archive(round_, step_, gossip_steps_.algorithm, gossip_steps_.monitor, draws_, last_value_,
          has_value_, expects_late_);
  drift_meter_.carry(archive);
  if (outdated_[0]) executor_.taker_of_steps()->fetch_states(outdated_);
  for (const StateVector& state : states_) {
    const auto bytes =
        std::as_bytes(std::span(state.value.data(), static_cast<std::size_t>(state.value.size())));
    snapshot.states.push_back({state.name, {bytes.begin(), bytes.end()}});
  }
  fit_.save(snapshot);
}

template <class Real>
void Context<Real>::restore(const Snapshot& snapshot, ScalarArchive& archive) {
  archive(round_, step_, gossip_steps_.algorithm, gossip_steps_.monitor, draws_, last_value_,
          has_value_, expects_late_);
  drift_meter_.carry(archive);
  for (const Snapshot::State& saved : snapshot.states) {
    if (fit_.restore(saved)) continue;
    const std::size_t size = saved.values.size() / sizeof(Real);
    auto& mine = state(saved.name, static_cast<Eigen::Index>(size));
    if (static_cast<std::size_t>(mine.size()) != size)
      throw std::runtime_error("incompatible checkpoint: state \"" + saved.name + "\" has " +
                               std::to_string(size) + " values, but this run needs " +
                               std::to_string(mine.size()));
    std::memcpy(mine.data(), saved.values.data(), saved.values.size());
  }
  std::ranges::fill(outdated_, nullptr);
  fresh_ = false;
  restored_ = true;
}

template class Context<float>;
template class Context<double>;

}  // namespace starling::program
