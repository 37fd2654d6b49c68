#include "consensus/execution/runner.h"

#include "consensus/descent/tracked_newton.h"
#include "consensus/execution/derive_parameters.h"
#include "consensus/monitoring/final_value.h"

namespace starling::execution {

template <class Real>
Runner<Real>::Runner(const Settings& settings, NodeId self, Context<Real>& context,
                     std::vector<double> optimum, std::function<void(std::uint64_t)> before_step,
                     const AlgorithmEntry* algorithm, std::uint64_t first_step,
                     SharedDistances* distances)
    : settings_(settings),
      context_(context),
      before_step_(std::move(before_step)),
      algorithm_(algorithm),
      round_(settings, context, std::move(optimum), distances),
      watch_(settings, self, context, algorithm_),
      first_step_(first_step) {
  const bool is_automatic = settings.algorithm.by_size || !settings.algorithm.why.empty();
  const std::string& kind = is_automatic ? choice_.kind : settings.algorithm.kind;
  if (!algorithm_) algorithm_ = find_algorithm(kind);
  if (!algorithm_)
    throw SettingsError("shared.algorithm.kind = \"" + kind + "\": no such algorithm");
  context_.state("x");
  context_.set_rank(self);
  context_.begin_at(first_step);
  main_loop_ = algorithm_->uses_sums() ? run_on_sums()
               : own_steps()           ? run_own_steps()
                                       : run_main_loop();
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
  co_await choose_penalty();
  if (status_ == RunStatus::running) start_program();
  for (; status_ == RunStatus::running; step_ += static_cast<std::uint64_t>(context_.stride())) {
    co_await Parked{*this};
    round_.progress.step = step_;
    if (algorithm_->ends_by_itself) read_fit();
    if (end_by_algorithm()) break;
    if (relative()) {  // every step is an agreement round: the values spread before it begins
      keep_snapshot();
      begin_round();
      // Empty mixes across the whole graph are slow, but the count of steps is then exact.
      auto spreading = context_.mix_scalars(watch_.reach(), round_.piggyback);
      co_await spreading;
      round_.piggyback.vote = round_.measure_error(false);
    }
    if (relative() || (step_ == round_end_ && step_ > first_step_)) {
      const RunParameters* before = &context_.parameters();
      if (end_round()) break;
      if (&context_.parameters() != before) {
        co_await begin_mixing();
      } else if (watch_.has_mismatch()) {
        const bool is_mended = co_await watch_.mend_mismatch(step_, round_.piggyback.probe);
        is_mended ? restart_program() : end(RunStatus::failed);
        if (!is_mended) break;
      }
      co_await Parked{*this};  // the algorithm may have restarted
    }
    if (step_ == stop.steps) {
      end_with_budget();
      break;
    }
    if (!relative() && step_ == round_end_) {
      keep_snapshot();
      if (settings_.algorithm.adapts_local_steps) co_await weigh_stride();
      if (stop.monitors() && !algorithm_->ends_by_itself && round_.check_is_due(step_)) {
        const bool is_exact = round_.needs_exact_check() || !settings_.synchrony.late_gradients() ||
                              context_.parameters().sampling.batch > 0;
        const MonitorReport report = co_await certify_gradient_bound(context_, is_exact);
        round_.take_check(report, is_exact);
      }
      begin_round();
    }
    if (before_step_) before_step_(step_);
    if (is_halted_) co_return;
    context_.attach_piggyback(&round_.piggyback);
    context_.unpark(true);
  }
  co_await conclude();
}

template <class Real>
Task<bool> Runner<Real>::begin_mixing() {
  co_await watch_.begin(resumed_.has_value());
  round_.progress.contraction_promised = watch_.found().contraction_promised;
  co_return true;
}

template <class Real>
void Runner<Real>::read_fit() {
  const Fit& fit = context_.fit();
  round_.progress.objective = fit.value;
  round_.progress.findings = fit.findings;
  round_.progress.gradient_bound = fit.gradient_norm;
  round_.progress.consensus_error = std::sqrt(context_.drift());
}

// Returns whether the algorithm has a verdict, or gives way to the check. Both hold on all nodes.
template <class Real>
bool Runner<Real>::end_by_algorithm() {
  const FitSettings& fit = context_.parameters().fit;
  const Fit::Verdict verdict = context_.fit().verdict;
  const bool hands_over = fit.confirms && fit.handover > 0 && step_ >= fit.handover &&
                          (settings_.stop.to_optimum || algorithm_->uses_sums());
  if (verdict == Fit::Verdict::running && !hands_over) return false;
  end(verdict == Fit::Verdict::converged ? RunStatus::converged
      : verdict == Fit::Verdict::failed  ? RunStatus::failed
                                         : RunStatus::budget,
      fit.confirms);
  return true;
}

// Makes the algorithm's program; it begins to run in advance().
template <class Real>
void Runner<Real>::start_program() {
  if (kept_path_.size() > 0) context_.fit().keep("penalties", kept_path_);
  program_ = algorithm_->make(context_);
  context_.ready().push_back(program_.handle());
}

template <class Real>
void Runner<Real>::restart_program() {
  program_ = Program();
  watch_.forget_distances();
  round_.progress.contraction_promised = watch_.found().contraction_promised;
  context_.restart();
  start_program();
}

template <class Real>
void Runner<Real>::begin_round() {
  const int mixing_steps = context_.plan().steps();
  round_mixes_ = (watch_.reach() + mixing_steps - 1) / mixing_steps;
  const std::uint64_t steps_left = settings_.stop.steps - step_;
  round_stride_ = stride_within(context_.stride(), round_mixes_, steps_left);
  context_.set_stride(round_stride_);
  const int steps = round_mixes_ * round_stride_;
  round_end_ = step_ + static_cast<std::uint64_t>(steps);
  if (watch_.is_broken()) round_.requests |= Piggyback::kDiverged;
  watch_.observe_objective(round_.piggyback);
  round_.begin(own_steps() ? 0 : steps);
  enter_clock();
  enter_switch();
  watch_.enter(round_.piggyback, relative() ? 1 : round_mixes_);
  if (!settings_.algorithm.adapts_local_steps) return;
  constexpr std::uint32_t kUnit = Piggyback::kNoLongerStride;  // a timed value is small
  const std::uint32_t wish =
      stride_wish_.flags(round_stride_, step_, static_cast<double>(steps_left) / steps);
  round_.piggyback.requests |= kUnit * context_.timed(wish / kUnit);
}

// Between two rounds. A private gradient has no value, and would cost privacy.
template <class Real>
Task<bool> Runner<Real>::weigh_stride() {
  auto& wish = stride_wish_;
  wish.take_times(context_.mixing_time(), round_mixes_ * round_stride_, round_mixes_);
  if (!context_.has_value() || settings_.privacy.on() || !context_.timed(wish.affords_gradient()))
    co_return false;
  const double before = context_.last_value();
  context_.set_monitors(true);
  auto evaluating = context_.gradient_of_same_rows(context_.state("x"));
  co_await evaluating;
  context_.set_monitors(false);
  wish.take_losses(before, context_.last_value(), round_stride_);
  co_return true;
}

// All nodes hold the same values now. Returns whether the run ends.
template <class Real>
bool Runner<Real>::end_round() {
  watch_.read(round_.piggyback);
  round_.progress.contraction_measured = watch_.found().contraction_measured;
  const bool has_converged = round_.conclude(own_steps());
  if (algorithm_->ends_by_itself) read_fit();
  if (has_converged) {
    end(RunStatus::converged, context_.parameters().fit.confirms);
  } else if (round_.piggyback.requests & (Piggyback::kTogether | Piggyback::kDiverged) ||
             watch_.has_mismatch()) {
    end_on_request();
  } else if (watch_.go_back(step_)) {
    round_.forget(true);
    restart_program();
    return false;  // a switch waits until the new program runs
  } else {
    context_.fit().note = watch_.why_it_fails(false);
    end(RunStatus::failed);
  }
  if (settings_.algorithm.adapts_local_steps)
    context_.set_stride(next_stride(context_.stride(), round_.piggyback.requests));
  if (status_ == RunStatus::running) make_switch();
  return status_ != RunStatus::running;
}

template <class Real>
void Runner<Real>::enter_switch() {
  entered_switch_ = next_switch_ ? next_switch_(false) : nullptr;
  Piggyback& own = round_.piggyback;
  own.switch_least = own.switch_most = entered_switch_ ? entered_switch_->digest : 0;
}

// At the end of an agreement round. The switch waits unless all nodes are ready for the same one.
template <class Real>
void Runner<Real>::make_switch() {
  const Piggyback& all = round_.piggyback;
  if (!entered_switch_ || step_ < entered_switch_->at_step) return;
  if (all.switch_least != entered_switch_->digest || all.switch_most != all.switch_least) return;
  const bool continues = algorithm_->uses_sums() ||
                         keeps_invariants(context_.parameters(), entered_switch_->parameters);
  switched_ = std::move(entered_switch_);
  context_.adopt(switched_->parameters);
  watch_.follow_switch(switched_->settings);
  if (!continues) {  // only in lockstep: live nodes begin a new view for such a switch
    choice_ = switched_->parameters.algorithm;
    algorithm_ = find_algorithm(choice_.kind);
    round_.forget(false);
    restart_program();
  }
  next_switch_(true);
}

template <class Real>
void Runner<Real>::resume(Snapshot snapshot) {
  first_step_ = step_ = round_end_ = snapshot_step_ = snapshot.step;
  resumed_ = std::move(snapshot);
}

template <class Real>
void Runner<Real>::restore() {
  if (algorithm_->ends_by_itself && !algorithm_->uses_sums() &&
      has_tracked_hessian(*resumed_) != algorithm_->tracks_hessian)
    follow_checkpoint(algorithm_->tracks_hessian ? "gossip_lbfgs" : "gossip_newton");
  watch_.take_watches(*resumed_);
  ScalarArchive archive = ScalarArchive::restore_from(*resumed_);
  context_.restore(*resumed_, archive);
  carry(archive);
  archive.require_end();
  resumed_.reset();
}

template <class Real>
void Runner<Real>::enter_clock() {
  was_due_ = is_due_ && is_due_();
  if (is_due_ && !was_due_) round_.piggyback.requests |= Piggyback::kNotDue;
}

// At the end of a round. The slowest disk decides, since all nodes wait for it.
template <class Real>
bool Runner<Real>::clocks_agree() {
  return std::exchange(was_due_, false) && !(round_.piggyback.requests & Piggyback::kNotDue);
}

template <class Real>
void Runner<Real>::keep_snapshot() {
  const bool is_time = clocks_agree();
  const bool can_be_exact = keep_ && !switched_ && mismatches().empty();
  if (is_time && !can_be_exact) keep_model_();
  if (!can_be_exact || step_ == snapshot_step_) return;
  const bool is_due =
      is_time ||
      (snapshot_interval_ > 0 && step_ / snapshot_interval_ != snapshot_step_ / snapshot_interval_);
  if (!is_due && !(round_.piggyback.requests & Piggyback::kInterruptions)) return;
  Snapshot snapshot;
  snapshot.step = snapshot_step_ = step_;
  ScalarArchive archive = ScalarArchive::save_to(snapshot);
  context_.save(snapshot, archive);
  carry(archive);
  if (!algorithm_->uses_sums()) watch_.save_watches(snapshot);
  keep_(snapshot);
}

// Checkpoints store this order. A resumed run keeps the method of exact sums that auto chose.
template <class Real>
void Runner<Real>::carry(ScalarArchive& archive) {
  AlgorithmEntry::Sums sums = algorithm_->sums;
  if (algorithm_->uses_sums()) {
    archive(sums, context_.fit().sums);
  } else {
    round_.piggyback.carry(archive);
    watch_.carry(archive);
  }
  round_.carry(archive, algorithm_->uses_sums());
  if (sums != algorithm_->sums)
    follow_checkpoint(sums == AlgorithmEntry::Sums::hessians ? "newton" : "lbfgs");
}

template <class Real>
void Runner<Real>::follow_checkpoint(const char* kind) {
  choice_ = {kind, "as in the checkpoint"};
  algorithm_ = find_algorithm(choice_.kind);
}

template <class Real>
void Runner<Real>::end_on_request() {
  const std::uint32_t requests = round_.piggyback.requests;
  if (requests & Piggyback::kDiverged) return end(RunStatus::failed);
  if ((requests & Piggyback::kInterruptions) && !own_steps() && watch_.has_finite_result())
    keep_snapshot();
  if (requests & Piggyback::kOutOfTime) return end(status_without_budget());
  if (requests & Piggyback::kStop) return end(RunStatus::stopped);
  if (requests & Piggyback::kLeave) return end(RunStatus::left);
  if (own_steps() && !(requests & Piggyback::kStepsLeft)) end_with_budget();
}

template <class Real>
RunStatus Runner<Real>::status_without_budget() const {
  return settings_.stop.has_target() ? RunStatus::budget : RunStatus::stopped;
}

// Steps that the user has not limited only bring the fit near. The check does the rest.
template <class Real>
void Runner<Real>::end_with_budget() {
  end(status_without_budget(), settings_.stop.to_optimum && context_.parameters().fit.confirms);
}

// checks: the same on all nodes, unlike a failure that only this node has seen.
template <class Real>
void Runner<Real>::end(RunStatus status, bool checks) {
  checks_ = checks && !watch_.has_grown();
  scores_ = context_.parameters().fit.scores && status != RunStatus::failed &&
            !watch_.has_grown() &&
            !(round_.piggyback.requests & (Piggyback::kStop | Piggyback::kLeave));
  if (watch_.has_grown() && (status == RunStatus::stopped || status == RunStatus::budget)) {
    context_.fit().note = watch_.why_it_fails(true);
    status = RunStatus::failed;
  }
  // The last steps come after the last agreement, so the other nodes may not know of this failure.
  const bool has_result = status != RunStatus::left && !settings_.attack.by(context_.rank());
  status_ = has_result && !watch_.has_finite_result() ? RunStatus::failed : status;
  context_.unpark(false);
  if (algorithm_->uses_sums() || status_ == RunStatus::failed || status_ == RunStatus::left) return;
  evaluates_ = settings_.objective.is_function() && !settings_.privacy.on();
  if (status_ != RunStatus::converged && context_.fit().note.empty())
    context_.fit().note = watch_.doubt();
}

template <class Real>
MixingReport Runner<Real>::mixing() const {
  const MixPlan& plan = context_.plan();
  MixingReport report = watch_.found();
  report.steps = plan.steps();
  report.step_size = context_.start_step_size();
  report.contraction_promised = way_of(settings_).contracts ? plan.contraction : -1;
  report.aggregator = settings_.mixing.aggregator;
  report.max_byzantine_neighbors = settings_.mixing.max_byzantine_neighbors;
  report.neighbors = context_.tallies();
  report.route = plan.sum ? plan.sum->name() : "";
  report.sums = plan.sum ? context_.fit().sums : 0;
  report.remedies = context_.fit().remedies;
  report.masked = plan.sum && context_.masks() != nullptr;
  return report;
}

template class Runner<float>;
template class Runner<double>;

}  // namespace starling::execution
