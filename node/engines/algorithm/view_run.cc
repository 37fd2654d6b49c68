#include "node/engines/algorithm/view_run.h"

#include <csignal>
#include <cstring>

#include "consensus/execution/automatic_step.h"
#include "node/cli/error.h"
#include "node/data/experiment/constants.h"

namespace starling::algorithm {

namespace {

using std::chrono::milliseconds;

constexpr std::size_t kModelsKept = 2;  // of the checkpoints with only x; the newest may be damaged

double seconds_between(Instant begin, Instant end) {
  return std::chrono::duration<double>(end - begin).count();
}

std::vector<double> optimum_of(const Settings& settings, Objective& objective) {
  const bool known = settings.stop.relative_error > 0 && objective.has_optimum();
  return known ? objective.optimum() : std::vector<double>{};
}

}  // namespace

template <class Real>
ViewRun<Real>::ViewRun(AcrossViews& node, Objective& objective, RunParameters parameters,
                       const std::optional<Snapshot>& resumed)
    : node_(node),
      parameters_(std::move(parameters)),
      executor_(settings_, parameters_, member_.view, member_.self, objective, network_,
                member_.driver, node.parts.pool),
      context_(parameters_, objective.dimension(),
               Chunks::of(objective.dimension(), settings_.chunk, sizeof(Real)).length,
               node.parts.pool, executor_),
      runner_(
          settings_, member_.rank(), context_, optimum_of(settings_, objective),
          [this](std::uint64_t step) { before_step(step); }, nullptr, first_step_) {
  const std::vector<std::byte>& x = member_.local.model;
  // Sums before and after the return of a node would reveal its part.
  if (lacks_rows_ && !uses_sums(settings_)) parameters_.fit.confirms = false;
  if (lacks_rows_) parameters_.fit.scores = false;
  executor_.bind(context_);
  if (node.cluster.quorum().can_spare(0)) executor_.stop_at_nan();
  context_.set_masks(membership_.masks());
  Vector<Real>& model = context_.state("x");
  const std::size_t bytes = static_cast<std::size_t>(model.size()) * sizeof(Real);
  if (!x.empty() && x.size() != bytes)
    throw ConfigError("the model of a neighbor has " + std::to_string(x.size()) + " bytes, not " +
                      std::to_string(bytes));
  if (x.empty())
    objective.initial(model.data());
  else
    std::memcpy(model.data(), x.data(), bytes);
  if (const ClassPresence* const classes = options_.class_presence()) {
    const auto& members = member_.view.members;
    classes->leave_out(members, std::span<Real>(model.data(), bytes / sizeof(Real)));
    if (const std::string missing = classes->describe(members); !missing.empty())
      options_.log(missing);
  }
  if (settings_.synchrony.balances_rows()) row_pace_.emplace(options_.adoption->rows().size());
  if (resumed) runner_.resume(*resumed);
  write_checkpoints();
  follow_clock();
  runner_.plan_switches([this](bool made) {
    if (made) on_switched();
    return switching_.next();
  });
  node.result.views.push_back({member_.view.members, first_step_});
  options_.events->on_view_start({member_.view, parameters_, first_step_, model_bytes(), settings_,
                                  resumed ? &*resumed : nullptr});
  const Constants constants = constants_of(objective);
  const auto lock = member_.driver.lock();
  switching_.begin_view(parameters_, constants, first_step_, node.result.switches);
}

// A cluster that starts again has all nodes, and knows of no switch.
template <class Real>
bool ViewRun<Real>::has_configured_graph() const {
  return member_.has_all(member_.view) && member_.state.applied() == 0;
}

// Only in a view of all nodes, because an exact restart needs a checkpoint of all nodes. The steps
// of two nodes differ by at most the diameter, so this number of snapshots includes a common one.
template <class Real>
void ViewRun<Real>::write_checkpoints() {
  const std::uint64_t every = settings_.membership.checkpoint_every;
  // A snapshot holds only for one division of the rows.
  if (!options_.checkpoints || !has_configured_graph() || row_pace_) return;
  const std::uint64_t distance =
      parameters_.diameter > 0 ? parameters_.diameter : member_.view.size();
  const std::uint64_t apart = every == 0 ? 1 : (distance + every - 1) / every;
  const auto keep = std::min<std::uint64_t>(2 + apart, kMaxSnapshots - kModelsKept);
  runner_.keep_snapshots(every, [this, keep, view = member_.view.id](const Snapshot& snapshot) {
    node_.clock.write([&] { options_.checkpoints->write(snapshot, view, keep); });
  });
}

template <class Real>
void ViewRun<Real>::follow_clock() {
  if (!options_.checkpoints_by_clock() || settings_.synchrony.parcels()) return;
  runner_.follow_clock([this] { return node_.clock.is_due(); },
                       [this] {
                         is_model_due_ = !runner_.is_checking();
                         if (runner_.is_checking()) save_model_of_check();
                       });
}

// The check of an optimum makes no steps, but may take long. A restart would prefer an exact
// checkpoint from just before it.
template <class Real>
void ViewRun<Real>::save_model_of_check() {
  Checkpoints& disk = *options_.checkpoints;
  if (node_.step == 0 || !context_.state("x").allFinite()) return;
  save_model(node_.step);
  if (std::ranges::contains(disk.held(), HeldSnapshot{node_.step, kModelOnly}))
    disk.forget_before(node_.step);
}

// Wherever the runner cannot write a checkpoint of its own: while nodes are missing, on another
// graph or interval than the configured one, without common steps, and if one was due between
// views.
template <class Real>
void ViewRun<Real>::save_model_if_due(std::uint64_t step) {
  Checkpoints* const disk = options_.checkpoints.get();
  const std::uint64_t every = settings_.membership.checkpoint_every;
  if (!disk) return;
  if (every == 0) {
    const bool is_due =
        settings_.synchrony.parcels() ? node_.clock.is_due() : std::exchange(is_model_due_, false);
    if (is_due && step > 0 && context_.state("x").allFinite()) save_model(step);
    return;
  }
  const bool runner_writes =
      has_configured_graph() && runner_.mismatches().empty() && !settings_.synchrony.parcels();
  const std::uint64_t newest = disk->held().empty() ? 0 : disk->held().back().step;
  if (step / every <= newest / every || (runner_writes && step != first_step_)) return;
  save_model(step);
}

// A run that has made all its steps keeps its exact checkpoints, for a larger budget.
template <class Real>
void ViewRun<Real>::save_last_model(std::uint64_t step) {
  const Checkpoints* const disk = options_.checkpoints.get();
  if (options_.checkpoints_by_clock() && runner_.progress().check.sums > 0)
    return save_model_of_check();
  if (!disk || step >= settings_.stop.steps || !context_.state("x").allFinite()) return;
  if (step > (disk->held().empty() ? 0 : disk->held().back().step)) save_model(step);
}

template <class Real>
void ViewRun<Real>::save_model(std::uint64_t step) {
  const auto x = model_bytes();
  node_.clock.write([&] {
    options_.checkpoints->write({step, {{"x", {x.begin(), x.end()}}}, {}}, kModelOnly, kModelsKept);
  });
}

template <class Real>
std::span<const std::byte> ViewRun<Real>::model_bytes() {
  const auto& x = context_.state("x");
  return std::as_bytes(std::span<const Real>(x.data(), static_cast<std::size_t>(x.size())));
}

template <class Real>
LocalState ViewRun<Real>::local_state() {
  const auto bytes = model_bytes();
  return {true, node_.step, {bytes.begin(), bytes.end()}, {}};
}

template <class Real>
void ViewRun<Real>::before_step(std::uint64_t step) {
  if (options_.kill_at && *options_.kill_at == step) std::raise(SIGKILL);
  const Instant now = member_.now();
  const bool has_stridden = settings_.algorithm.adapts_local_steps && step > node_.step;
  const double steps = has_stridden ? static_cast<double>(step - node_.step) : 1;
  if (step > 0) node_.result.step_times.add(seconds_between(node_.last_step, now) / steps);
  node_.last_step = now;
  node_.step = step;
  member_.set_step(step);
  if (node_.is_isolated != options_.isolation.covers(step)) {
    node_.is_isolated = !node_.is_isolated;
    const auto lock = member_.driver.lock();
    network_.handshake.block_peers(node_.is_isolated ? options_.isolation.nodes
                                                     : std::set<NodeId>{});
  }
  const auto model = model_bytes();
  options_.events->on_step_start({step, model, context_.gossip_steps()});
  if (executor_.events().size() > 4096) options_.events->take_record(executor_.events());
  save_model_if_due(step);
  membership_.offer_model(model, step);
  executor_.begin_step(runner_.piggyback());
  if (node_.cluster.quorum().awaits_restart(member_.view, step)) {
    is_halted_ = true;
    runner_.halt();
  }
}

// All members have made this switch. A node that left the view earlier makes it at its next start.
template <class Real>
void ViewRun<Real>::on_switched() {
  const std::uint64_t step = node_.step = runner_.progress().step;
  member_.set_step(step);
  const auto lock = member_.driver.lock();
  membership_.on_switched(runner_.switched()->parameters, step);
}

template <class Real>
void ViewRun<Real>::report_progress() {
  const Instant now = member_.now();
  CostShares gossip_steps = node_.gossip_steps;
  gossip_steps += context_.gossip_steps();
  ParticipantReport current{runner_.progress(),  node_.elapsed(),
                            data_bytes_,         gossip_steps,
                            control_bytes_,      watch_.peer(),
                            watch_.seconds(now), runner_.mismatches(),
                            runner_.estimate(),  executor_.gradient_use().mean_age()};
  current.progress.step = node_.step;
  node_.parts.report(current);
  reported_step_ = node_.step;
  reported_at_ = now;
}

template <class Real>
bool ViewRun<Real>::may_have_ended(const DoneBody& done) {
  const StopSettings& stop = settings_.stop;
  const Piggyback& known = runner_.piggyback();
  const RunStatus status = status_of(done.status);
  if (status == RunStatus::converged || status == RunStatus::unconfirmed) return known.vote;
  if (status == RunStatus::failed) return (known.requests & Piggyback::kDiverged) != 0;
  // With common steps, two members are fewer mixes apart than there are members.
  const std::uint64_t mixes_apart = member_.view.size();
  const bool last_step =
      settings_.synchrony.parcels()
          ? runner_.progress().step >= stop.steps && !(known.requests & Piggyback::kStepsLeft)
          : node_.step + mixes_apart * static_cast<std::uint64_t>(context_.stride()) >= stop.steps;
  // A change of the view may come before the frame that carries a request to stop.
  const auto has_signed_stop = [this](NodeId i) { return member_.state.wishes(i).stop; };
  return last_step || is_out_of_time() || options_.is_asked_to_end() ||
         std::ranges::any_of(member_.view.members, has_signed_stop) ||
         (known.requests & (Piggyback::kStop | Piggyback::kOutOfTime)) != 0;
}

template <class Real>
bool ViewRun<Real>::run() {
  while (!finished()) {
    runner_.advance();
    if (is_halted_) return false;
    if (node_.step != reported_step_ || member_.now() - reported_at_ > milliseconds(200))
      report_progress();
    const bool stops = pass_requests_on();
    if (finished()) break;
    if (!serve_network(stops)) return false;
  }
  if (runner_.status() != RunStatus::left || options_.end_request() == EndRequest::leave)
    return true;
  node_.step = runner_.progress().step;
  membership_.expect_departure();
  return false;
}

// To the runner. Returns whether this node asks all others to stop.
template <class Real>
bool ViewRun<Real>::pass_requests_on() {
  const EndRequest request = options_.end_request();
  if (request == EndRequest::abort) throw LostError("this node has ended at once");
  const bool leaves =
      request == EndRequest::leave &&
      (options_.others_wait || node_.cluster.quorum().waits_for_sums() ||
       (node_.cluster.quorum().can_spare(member_.self) && !node_.cluster.is_only_listener()));
  if (request == EndRequest::leave) runner_.request(Piggyback::kLeave);
  if (request != EndRequest::none && !leaves) runner_.request(Piggyback::kStop);  // that wins
  if (is_out_of_time()) runner_.request(Piggyback::kOutOfTime);
  return request != EndRequest::none && !leaves;
}

// This and the next function return whether the view goes on.
template <class Real>
bool ViewRun<Real>::serve_network(bool stops) {
  auto lock = member_.driver.lock();
  if (stops) member_.sign_stop();
  switching_.poll(lock);
  if (row_pace_) publish_pace();
  const CostShares before = std::exchange(data_bytes_, network_.data_bytes());
  if (runner_.is_checking())
    name_long_check();
  else if (data_bytes_.algorithm != before.algorithm)
    name_long_step();
  control_bytes_ = network_.control_bytes();
  if (!executor_.advance()) return wait_for_frames();
  watch_.reset();
  return true;
}

template <class Real>
bool ViewRun<Real>::wait_for_frames() {
  const auto may_have_ended = [this](const DoneBody& done) { return this->may_have_ended(done); };
  const Instant now = member_.now();
  watch_.wait_for(executor_.waiting_for(), now);
  network_.own.status = {node_.step, watch_.peer(), watch_.seconds(now),
                         executor_.computing() ? seconds_between(node_.last_step, now) : 0};
  watch_.require_progress(now);
  if (const auto text = watch_.name_long_wait("this node", now, node_.notable_wait))
    options_.name_wait(*text);
  name_pause();
  if (excludes_broken_member()) return false;
  if (const Link* missing = executor_.needs_frame_of())
    membership_.expect_frame(missing->peer(), may_have_ended);
  if (member_.exit) return false;
  network_.poll(executor_.idle_time(milliseconds(100)));
  if (membership_.changed(may_have_ended)) return false;
  if (executor_.advance()) watch_.reset();
  return true;
}

// A node with steps of its own stands still after the last one, and while the target is tested. Its
// neighbors still answer then, so no single wait is long.
template <class Real>
void ViewRun<Real>::name_pause() {
  if (!settings_.synchrony.parcels() || executor_.computing() || named_step_ == node_.step ||
      member_.now() - node_.last_step <= kNotableWait)
    return;
  const bool is_last = node_.step + 1 >= settings_.stop.steps;
  if (!is_last && (watch_.peer() || runner_.ended() || settings_.stop.gradient_norm == 0)) return;
  named_step_ = node_.step;
  options_.log(is_last ? "this node has made all its steps, and waits for slower ones"
                       : "the nodes pause to test shared.stop.gradient_norm on one model");
}

// A step of many mixes may take minutes although no single wait is long. In the first step of a
// view, that looks like a hang. The line is true only if a vector has just been sent.
template <class Real>
void ViewRun<Real>::name_long_step() {
  if (settings_.synchrony.parcels() || node_.step != first_step_ || named_step_ == node_.step)
    return;
  const std::chrono::duration<double> computed(executor_.gradient_use().seconds);
  if (member_.now() - began_at_ - computed <= kNotableWait) return;
  named_step_ = node_.step;
  options_.log("step " + std::to_string(node_.step) +
               " takes long, but the nodes are still exchanging its vectors");
}

template <class Real>
void ViewRun<Real>::name_long_check() {
  if (has_named_check_ || member_.now() - std::max(began_at_, node_.last_step) <= kNotableWait)
    return;
  has_named_check_ = true;
  options_.log("the steps have ended, and the nodes are checking the optimum by exact sums");
}

template <class Real>
bool ViewRun<Real>::excludes_broken_member() {
  if (const auto source = executor_.source_of_nan()) {
    if (*source == options_.self)
      throw RunError(
          "diverged: a value of this node is no longer finite, unlike those of its neighbors; " +
          cause_of_infinity(settings_));
    network_.expel(*source, "it sends values that are not finite");
    return true;
  }
  watch_.expel_if_stalled(member_.now());
  return false;
}

template <class Real>
void ViewRun<Real>::publish_pace() {
  const Pace& known = member_.state.pace(options_.self);
  const auto now = row_pace_->news(executor_.gradient_use(), known.picoseconds);
  if (!now) return;
  member_.state.merge_pace(options_.self, {known.revision + 1, *now});
  network_.broadcast_state();
}

// If nodes leave, every member stays in the view until its neighbors have everything that they need
// to finish the agreement round.
template <class Real>
bool ViewRun<Real>::finished() {
  if (!runner_.ended()) return false;
  const auto lock = member_.driver.lock();
  const RunStatus status = runner_.status();
  const bool would_go_on = status == RunStatus::converged || status == RunStatus::unconfirmed ||
                           (status == RunStatus::budget && settings_.stop.to_optimum);
  if (would_go_on && lacks_rows_ && node_.cluster.holds_result()) {
    membership_.offer_model(model_bytes(), node_.step);
    return false;
  }
  return runner_.status() != RunStatus::left || membership_.neighbors_finished(executor_.streams());
}

template class ViewRun<float>;
template class ViewRun<double>;

}  // namespace starling::algorithm
