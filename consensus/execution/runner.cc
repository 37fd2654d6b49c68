#include "consensus/execution/runner.h"

#include <algorithm>
#include <cmath>

#include "consensus/execution/automatic_step.h"
#include "consensus/execution/derive_parameters.h"
#include "consensus/monitoring/diagnosis.h"
#include "consensus/monitoring/final_value.h"

namespace starling::execution {

namespace {

// After this number of agreement rounds with late gradients, the nodes expect more of them.
constexpr int kUsuallyLate = 5;
// After these, the nodes may start again, and must not repeat steps.
constexpr auto kInterruptions = Piggyback::kStop | Piggyback::kOutOfTime | Piggyback::kLeave;

// The number of gossip rounds, from round t on, until a value from any node has reached all nodes.
int rounds_across(const RunParameters& parameters, std::uint64_t t) {
  if (!parameters.schedule) return std::max<int>(static_cast<int>(parameters.diameter), 1);
  const std::uint64_t most = 1000 + 100 * std::uint64_t{parameters.matrix.graph.nodes()};
  const auto rounds = reach(*parameters.schedule, t, most);
  if (!rounds)
    throw SettingsError("shared.topology: information does not reach every node within " +
                        std::to_string(most) + " rounds of this schedule");
  return std::max(static_cast<int>(*rounds), 1);
}

}  // namespace

template <class Real>
Runner<Real>::Runner(const Settings& settings, const RunParameters& parameters, NodeId self,
                     Context<Real>& context, std::vector<double> optimum,
                     std::function<void(std::uint64_t)> before_step,
                     const AlgorithmEntry* algorithm, std::uint64_t first_step,
                     SharedDistances* distances)
    : settings_(settings),
      parameters_(&parameters),
      self_(self),
      context_(context),
      optimum_(std::move(optimum)),
      distances_(distances),
      before_step_(std::move(before_step)),
      algorithm_(algorithm ? algorithm
                           : find_algorithm(settings.algorithm.by_size ? parameters.algorithm.kind
                                                                       : settings.algorithm.kind)),
      choice_(parameters.algorithm),
      interval_(parameters.spectrum),
      monitor_(settings.seed, parameters.matrix.graph.nodes(), self),
      promises_nothing_(!way_of(settings).contracts),
      monitors_(mixes_keep_the_mean()),
      near_(settings.stop.gradient_norm),
      first_step_(first_step),
      step_(first_step),
      agreement_round_end_(first_step),
      snapshot_step_(first_step) {
  if (!algorithm_)
    throw SettingsError("shared.algorithm.kind = \"" + settings.algorithm.kind +
                        "\": no such algorithm");
  if (settings.stop.gradient_norm > 0 && relative())
    throw SettingsError(
        "shared.stop.gradient_norm and shared.stop.relative_error are both set; set only one");
  if (relative()) {
    if (optimum_.size() != context.dimension())
      throw SettingsError("shared.stop.relative_error: the optimum of objective \"" +
                          settings.objective.kind +
                          "\" is not known; use shared.stop.gradient_norm");
    if (!algorithm_->uses_sums() && !distances_)
      piggyback_.table.assign(parameters.matrix.graph.nodes(), -1);
  }
  context_.state("x");
  context_.set_rank(self);
  context_.begin_at(first_step);
  if (algorithm_->uses_sums())
    main_loop_ = run_on_sums();
  else
    main_loop_ = own_steps() ? run_own_steps() : run_main_loop();
  context_.ready().push_back(main_loop_.handle());
}

template <class Real>
void Runner<Real>::advance() {
  for (;;) {
    if (!context_.ready().empty()) {
      const auto next = context_.ready().front();
      context_.ready().pop_front();
      next.resume();
      program_.rethrow();
      main_loop_.rethrow();
    } else if (waiting_ && context_.parked()) {
      std::exchange(waiting_, nullptr).resume();
      main_loop_.rethrow();
    } else {
      return;
    }
  }
}

template <class Real>
Program Runner<Real>::run_main_loop() {
  auto& stop = settings_.stop;
  co_await begin_mixing();
  if (resumed_) restore();
  start_program();
  for (; status_ == RunStatus::running; ++step_) {
    co_await Parked{*this};
    progress_.step = step_;
    if (relative()) {  // every step is an agreement round: the values spread before it begins
      keep_snapshot();
      begin_agreement_round();
      // Empty mixes across the whole graph are slow, but the count of steps is then exact.
      auto spreading = context_.mix_scalars(reach(), piggyback_);
      co_await spreading;
      progress_.relative_error = relative_error();
      piggyback_.vote = progress_.relative_error <= stop.relative_error;
    }
    if (relative() || (step_ == agreement_round_end_ && step_ > first_step_)) {
      const RunParameters* before = parameters_;
      if (decide()) break;
      if (parameters_ != before)
        co_await begin_mixing();
      else if (monitor_.breach() && co_await handle_mismatch())
        break;
      co_await Parked{*this};  // the algorithm may have restarted
    }
    if (step_ == stop.steps) {
      end(stop.has_target() ? RunStatus::budget : RunStatus::stopped);
      break;
    }
    if (!relative() && step_ == agreement_round_end_) {
      keep_snapshot();
      checked_ = stop.monitors() && checks_.begin_round(step_, certify_);
      if (checked_) {
        exact_ =
            certify_ || !settings_.synchrony.late_gradients() || parameters_->sampling.batch > 0;
        report_ = co_await certify_gradient_bound(context_, exact_);
      }
      begin_agreement_round();
    }
    if (before_step_) before_step_(step_);
    if (is_halted_) co_return;
    context_.attach_piggyback(&piggyback_);
    context_.unpark(true);
  }
  if (evaluates_) co_await evaluate_result();
}

template <class Real>
Task<bool> Runner<Real>::evaluate_result() {
  auto evaluating = objective_at_own_model(context_, reach());
  const double value = co_await evaluating;
  if (!std::isnan(value)) progress_.objective = value;
  evaluates_ = false;
  co_return true;
}

// At the start and after a switch: estimates the spectrum if so configured, and restarts the
// monitor. Keeps x if strengthen_mixes() may need it.
template <class Real>
Task<bool> Runner<Real>::begin_mixing() {
  interval_ = parameters_->spectrum;
  watch_ = {};
  estimate_.reset();
  if (latest_settings().topology.spectrum == "gossip") {
    SpectrumEstimate found = co_await estimate_spectrum(context_, self_, settings_.seed);
    estimate_ = std::move(found);
    tune(forced(latest_settings(), estimate_->interval));
  }
  monitor_.begin(context_.plan(), parameters_->matrix.stationary[self_]);
  progress_.contraction_promised = promised();
  x_at_switch_.reset();
  if ((switched_ || parameters_->follows_switch) && !step_doubt_.empty() && !resumed_ &&
      latest_settings().mixing.on_mismatch == "safe")
    x_at_switch_ = context_.state("x");
  co_return true;
}

template <class Real>
MixingReport Runner<Real>::mixing() const {
  return {context_.plan().steps(),
          context_.start_step_size(),
          progress_.contraction_measured,
          promised(),
          interval_,
          mismatches_,
          estimate_,
          settings_.mixing.aggregator,
          settings_.mixing.max_byzantine_neighbors,
          context_.tallies(),
          std::string(context_.plan().sum ? context_.plan().sum->name() : ""),
          context_.fit().sums,
          context_.masks() != nullptr};
}

// The number of gossip steps until a value from any node has reached all nodes.
template <class Real>
int Runner<Real>::reach() const {
  if (!estimate_) return rounds_across(*parameters_, context_.round());
  return std::max<int>(static_cast<int>(estimate_->diameter), 1);
}

template <class Real>
void Runner<Real>::tune(const Spectrum& interval) {
  interval_ = interval;
  Tuning tuning = execution::tune(latest_settings(), *parameters_, interval);
  step_doubt_ = tuning.step_doubt;
  context_.tune(std::move(tuning));
  context_.recorder().clear();  // its records belong to another plan
}

// Makes the algorithm's program; it begins to run in advance().
template <class Real>
void Runner<Real>::start_program() {
  program_ = algorithm_->make(context_);
  context_.ready().push_back(program_.handle());
}

template <class Real>
void Runner<Real>::restart_program() {
  program_ = Program();
  watch_ = {};
  context_.restart();
  start_program();
}

template <class Real>
bool Runner<Real>::mixes_keep_the_mean() const {
  return !promises_nothing_ && algorithm_ && algorithm_->needs != GraphNeed::column_stochastic;
}

// Returns whether the run ends. All nodes call this at the same step, with equal values.
template <class Real>
Task<bool> Runner<Real>::handle_mismatch() {
  const ContractionMonitor::Breach breach = *monitor_.breach();
  const Settings& settings = latest_settings();
  const bool know_graph = settings.topology.spectrum == "edges" && !parameters_->schedule;
  const Finding finding =
      co_await diagnose_mixing(context_, self_, piggyback_.probe, reach(), know_graph);
  std::string what = describe(breach, monitor_.promised(), interval_, finding);
  std::optional<Spectrum> safe;
  if (finding.keeps_mean && !breach.one_sided && !parameters_->schedule && !context_.plan().relay)
    safe = safe_interval(interval_, finding);
  if (safe && settings.mixing.on_mismatch == "safe") {
    try {
      tune(*safe);
    } catch (const SettingsError& error) {  // needs too many gossip steps
      safe.reset();
      what += "; " + std::string(error.what());
    }
  }
  if (!safe || settings.mixing.on_mismatch == "stop") {
    mismatches_.push_back({step_, what});
    mixing_failed_ = true;
    end(RunStatus::failed);
    co_return true;
  }
  continue_with_new_plan(
      what, "on the safe interval [-r, r] with r = " + std::to_string(interval_.lambda_2()));
  co_return false;
}

// For nodes that fly apart. Returns whether the run continues. The nodes go back to earlier models,
// because the rounding errors of huge ones would stay in the sums that an algorithm keeps.
template <class Real>
bool Runner<Real>::strengthen_mixes() {
  if (!x_at_switch_ || step_doubt_.empty()) return false;
  RunParameters as_after_loss = *parameters_;
  as_after_loss.follows_loss = true;
  Tuning tuning = execution::tune(latest_settings(), as_after_loss, interval_);
  if (!tuning.step_doubt.empty()) return false;
  const int too_few = context_.plan().steps();
  context_.tune(std::move(tuning));
  step_doubt_.clear();
  context_.return_to(*std::exchange(x_at_switch_, std::nullopt));
  reset_tracked_means();
  entered_any_value_ = has_grown_ = false;
  report_ = {};
  growth_ = {};
  continue_with_new_plan(
      "the nodes fly apart with shared.mixing.steps = " + std::to_string(too_few),
      "with " + std::to_string(context_.plan().steps()) +
          " gossip steps, and the nodes go back to their first models on this graph");
  return true;
}

template <class Real>
void Runner<Real>::reset_tracked_means() {
  piggyback_.objective = entered_value_ = 0;
  piggyback_.disagreement = entered_disagreement_ = piggyback_.drift = entered_drift_ = 0;
}

template <class Real>
void Runner<Real>::continue_with_new_plan(const std::string& cause, const std::string& how) {
  agreement_round_end_ = step_;
  monitor_.begin(context_.plan(), parameters_->matrix.stationary[self_]);
  progress_.contraction_promised = promised();
  mismatches_.push_back(
      {step_, cause + "; the run continues from step " + std::to_string(step_) + " " + how});
  restart_program();
}

template <class Real>
void Runner<Real>::resume(Snapshot snapshot) {
  first_step_ = step_ = agreement_round_end_ = snapshot_step_ = snapshot.step;
  resumed_ = std::move(snapshot);
}

template <class Real>
void Runner<Real>::restore() {
  ScalarArchive archive = ScalarArchive::restore_from(*resumed_);
  context_.restore(*resumed_, archive);
  carry(archive);
  archive.require_end();
  resumed_.reset();
}

template <class Real>
void Runner<Real>::keep_snapshot() {
  if (!keep_ || switched_ || !mismatches_.empty() || step_ == snapshot_step_) return;
  const bool is_due = step_ / snapshot_interval_ != snapshot_step_ / snapshot_interval_;
  if (!is_due && !(piggyback_.requests & kInterruptions)) return;
  snapshot_step_ = step_;
  Snapshot snapshot;
  snapshot.step = step_;
  ScalarArchive archive = ScalarArchive::save_to(snapshot);
  context_.save(snapshot, archive);
  carry(archive);
  keep_(snapshot);
}

template <class Real>
void Runner<Real>::carry(ScalarArchive& archive) {
  if (algorithm_->uses_sums()) {  // a resumed run keeps the method that auto chose
    AlgorithmEntry::Sums sums = algorithm_->sums;
    archive(sums, context_.fit().sums, start_distance_);
    if (sums == algorithm_->sums) return;
    choice_ = {sums == AlgorithmEntry::Sums::hessians ? "newton" : "lbfgs", "as in the checkpoint"};
    algorithm_ = find_algorithm(choice_.kind);
    return;
  }
  piggyback_.carry(archive);
  monitor_.carry(archive);
  archive(entered_value_, entered_disagreement_, entered_drift_, entered_any_value_,
          start_distance_);
  archive(report_.gradient_bound, report_.change, report_.contraction);
  checks_.carry(archive);
  archive(progress_.objective, progress_.consensus_error, progress_.drift, progress_.gradient_bound,
          progress_.relative_error, certify_, near_, late_rounds_);
}

// Enters this node's values.
template <class Real>
void Runner<Real>::begin_agreement_round() {
  const int mixing_steps = context_.plan().steps();
  agreement_round_steps_ = (reach() + mixing_steps - 1) / mixing_steps;
  agreement_round_end_ = step_ + static_cast<std::uint64_t>(agreement_round_steps_);
  // An older bound does not hold for the current x.
  piggyback_.vote = checked_ && report_.gradient_bound >= 0 &&
                    report_.gradient_bound <= (exact_ ? settings_.stop.gradient_norm : near_);
  if (piggyback_.vote) voted_x_ = context_.state("x");
  piggyback_.bound = report_.gradient_bound;
  if (diverged()) requests_ |= Piggyback::kDiverged;
  std::fill(piggyback_.table.begin(), piggyback_.table.end(), -1.0);
  if (relative()) {
    const double square = squared_distance();  // the maximum that spreads it would drop a NaN
    (distances_ ? distances_->squares : piggyback_.table)[self_] =
        std::isnan(square) ? HUGE_VAL : square;
  }
  const double disagreement = report_.change * report_.change;
  if (monitors_) monitor_.begin_round(piggyback_, relative() ? 1 : agreement_round_steps_);
  entered_streams_ = context_.streams();
  entered_any_value_ |= context_.has_value();
  watch_objective();
  if (!settings_.mixing.robust() || std::isfinite(context_.last_value())) {
    piggyback_.objective += context_.last_value() - entered_value_;
    entered_value_ = context_.last_value();
  }
  piggyback_.disagreement += disagreement - entered_disagreement_;
  entered_disagreement_ = disagreement;
  piggyback_.drift += context_.drift() - entered_drift_;
  entered_drift_ = context_.drift();
  enter_requests();
  is_apart_ = flies_apart();
  if (!is_apart_ && !growth_.explodes()) piggyback_.requests |= Piggyback::kTogether;
  if (!growth_.has_grown()) piggyback_.requests |= Piggyback::kModest;
}

// The rows of this node may not see the direction in which x grows, but the tracked mean does.
template <class Real>
void Runner<Real>::watch_objective() {
  if (!context_.has_value() || !forbids_growth(settings_)) return;
  const double own = context_.last_value();
  const bool trusts_mean = !parameters_->schedule && !settings_.mixing.robust();
  growth_.observe(trusts_mean ? std::max(own, piggyback_.objective) : own,
                  parameters_->constants.start_value, parameters_->sampling.batch > 0);
}

// A program may give its model any value, and so may a Byzantine node. The tracked mean of the
// drift shows the growth also to a node that happens to lie between the others. But on one-way
// links, that mean may grow by itself.
template <class Real>
bool Runner<Real>::flies_apart() {
  if (settings_.objective.kind == "program" ||
      (promises_nothing_ && !settings_.synchrony.parcels()))
    return false;
  const Vector<Real>& x = context_.state("x");
  const double tracked = parameters_->schedule ? 0 : std::abs(piggyback_.drift);
  // The first mini-batches may miss all large labels, so they do not show the scale of x.
  const Constants& c = parameters_->constants;
  const double expected = parameters_->sampling.batch > 0 ? c.start_value / c.smoothness : 0;
  return watch_.flies_apart(std::max(context_.drift(), tracked),
                            std::max(context_.dot(x, x), expected));
}

template <class Real>
void Runner<Real>::enter_requests() {
  piggyback_.requests = requests_ | (context_.take_late() ? Piggyback::kLate : 0);
  piggyback_.stopper = requests_ & Piggyback::kStop ? self_ + 1 : 0;
  entered_switch_ = next_switch_ ? next_switch_(false) : nullptr;
  piggyback_.switch_least = piggyback_.switch_most = entered_switch_ ? entered_switch_->digest : 0;
}

// With a robust rule, one node's infinite values do not end the run: the others refuse them. It
// ends if some node refuses more neighbors than may be Byzantine.
template <class Real>
bool Runner<Real>::diverged() const {
  if (settings_.mixing.robust()) return context_.outnumbered();
  return !has_finite_result() || std::isnan(report_.gradient_bound);
}

// Averaging computes no value after its start, so x itself counts. A robust rule may bring a node
// with an infinite value to a sound x, and exact sums judge their values themselves.
template <class Real>
bool Runner<Real>::has_finite_result() const {
  constexpr double kLargest = 1e150;  // the square of more overflows, and with it every figure
  const Vector<Real>& x = context_.state("x");
  return (x.template cast<double>().array().abs() < kLargest).all() &&
         (std::isfinite(context_.last_value()) || settings_.mixing.robust() ||
          algorithm_->uses_sums());
}

// At the end of an agreement round. The switch waits unless all nodes are ready for the same one.
template <class Real>
void Runner<Real>::make_switch() {
  if (!entered_switch_ || step_ < entered_switch_->at_step) return;
  if (piggyback_.switch_least != entered_switch_->digest ||
      piggyback_.switch_most != piggyback_.switch_least)
    return;
  const bool continues =
      algorithm_->uses_sums() || keeps_invariants(*parameters_, entered_switch_->parameters);
  switched_ = std::move(entered_switch_);
  parameters_ = &switched_->parameters;
  step_doubt_ = parameters_->step_doubt;
  context_.adopt(*parameters_);
  if (!continues) {  // only in lockstep: live nodes begin a new view for such a switch
    choice_ = parameters_->algorithm;
    algorithm_ = find_algorithm(choice_.kind);
    monitors_ = mixes_keep_the_mean();
    reset_tracked_means();
    restart_program();
  }
  next_switch_(true);
}

// At the end of an agreement round all nodes hold the same values. Returns whether the run ends.
template <class Real>
bool Runner<Real>::decide() {
  if (entered_any_value_ && !settings_.privacy.on()) progress_.objective = piggyback_.objective;
  // A tracked mean that falls fast may be below 0 for a moment, which says nothing.
  if (checks_.any() && piggyback_.disagreement > 0)
    progress_.consensus_error = std::sqrt(piggyback_.disagreement);
  if (piggyback_.drift > 0) progress_.drift = piggyback_.drift;
  progress_.gradient_bound = piggyback_.bound;
  checks_.report(settings_.stop, report_.contraction, piggyback_.bound);
  // Without any mix in this round there is nothing to compare.
  if (monitors_ && context_.streams() > entered_streams_) monitor_.end_round(piggyback_);
  progress_.contraction_measured = monitor_.measured();
  has_grown_ = !(piggyback_.requests & Piggyback::kModest);
  const bool late = piggyback_.requests & Piggyback::kLate;
  late_rounds_ = late ? late_rounds_ + 1 : 0;
  if (late_rounds_ == kUsuallyLate) context_.expect_late_gradients();
  if (std::exchange(certify_, false) && !piggyback_.vote) near_ /= 2;
  certify_ = piggyback_.vote && !exact_ && (late || own_steps());
  if (piggyback_.vote && !certify_) {
    if (voted_x_) {
      context_.state("x").swap(*voted_x_);
      progress_.step = step_ - static_cast<std::uint64_t>(agreement_round_steps_);
    }
    end(RunStatus::converged);
  } else if (!(piggyback_.requests & (Piggyback::kTogether | Piggyback::kDiverged)) &&
             !monitor_.breach()) {
    if (strengthen_mixes()) return false;  // a switch waits until the new program runs
    fail((is_apart_ ? why_nodes_fly_apart : why_objective_has_grown)(latest_settings()));
  } else {
    end_on_request();
  }
  voted_x_.reset();
  if (status_ == RunStatus::running) make_switch();
  return status_ != RunStatus::running;
}

template <class Real>
void Runner<Real>::end_on_request() {
  if ((piggyback_.requests & kInterruptions) && !(piggyback_.requests & Piggyback::kDiverged) &&
      !own_steps() && has_finite_result())
    keep_snapshot();
  if (piggyback_.requests & Piggyback::kDiverged) {
    end(RunStatus::failed);
  } else if (piggyback_.requests & Piggyback::kOutOfTime) {
    end(settings_.stop.has_target() ? RunStatus::budget : RunStatus::stopped);
  } else if (piggyback_.requests & Piggyback::kStop) {
    end(RunStatus::stopped);
  } else if (piggyback_.requests & Piggyback::kLeave) {
    end(RunStatus::left);
  } else if (own_steps() && !(piggyback_.requests & Piggyback::kStepsLeft)) {
    end(settings_.stop.has_target() ? RunStatus::budget : RunStatus::stopped);
  }
}

template <class Real>
void Runner<Real>::fail(const std::string& why) {
  context_.fit().note = why + (step_doubt_.empty() ? "" : "; " + step_doubt_);
  end(RunStatus::failed);
}

template <class Real>
void Runner<Real>::end(RunStatus status) {
  if (has_grown_ && (status == RunStatus::stopped || status == RunStatus::budget))
    return fail(why_objective_has_grown(latest_settings()));
  // The last steps come after the last agreement, so the other nodes may not know of this failure.
  const bool has_result = status != RunStatus::left && !settings_.attack.by(self_);
  status_ = has_result && !has_finite_result() ? RunStatus::failed : status;
  context_.unpark(false);
  if (algorithm_->uses_sums() || status_ == RunStatus::failed || status_ == RunStatus::left) return;
  evaluates_ = settings_.objective.is_function() && !settings_.privacy.on();
  if (status_ == RunStatus::converged) return;
  context_.fit().note =
      !step_doubt_.empty() ? step_doubt_
      : growth_.deserves_warning()
          ? doubt_about_growth(latest_settings())
          : note_on_short_steps(latest_settings(), *algorithm_, context_.constants(), *parameters_,
                                context_.start_step_size());
}

template <class Real>
double Runner<Real>::squared_distance() const {
  const Vector<Real>& x = context_.state("x");
  double sum = 0;
  for (Eigen::Index k = 0; k < x.size(); ++k) {
    const double difference = static_cast<double>(x[k]) - optimum_[static_cast<std::size_t>(k)];
    sum += difference * difference;
  }
  return sum;
}

// |X - 1 x*^T|_F / |X_0 - 1 x*^T|_F, with the rows weighted by pi.
template <class Real>
double Runner<Real>::relative_error() {
  const auto mean_of = [&](const std::vector<double>& squares) {
    double sum = 0;
    for (std::size_t i = 0; i < squares.size(); ++i)
      sum += parameters_->matrix.stationary[i] * squares[i];
    return sum;
  };
  if (distances_ && std::exchange(distances_->step, step_) != step_)
    distances_->sum = mean_of(distances_->squares);
  const double sum = distances_ ? distances_->sum : mean_of(piggyback_.table);
  if (start_distance_ < 0) start_distance_ = sum;
  return start_distance_ > 0 ? std::sqrt(sum / start_distance_) : 0;
}

template class Runner<float>;
template class Runner<double>;

}  // namespace starling::execution
