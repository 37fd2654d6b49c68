#include "node/participant/life/view_run.h"

#include <csignal>
#include <cstring>

#include "node/cli/error.h"

namespace starling::participant {

namespace {

using std::chrono::milliseconds;

constexpr std::size_t kModelsKept = 2;  // of the checkpoints with only x; the newest may be damaged

double seconds_between(Instant begin, Instant end) {
  return std::chrono::duration<double>(end - begin).count();
}

std::size_t chunk_values(const Settings& settings, const Objective& objective,
                         std::size_t value_bytes) {
  return Chunks::of(objective.dimension(), settings.chunk, value_bytes).length;
}

std::vector<double> optimum_of(const Settings& settings, Objective& objective) {
  const bool known = settings.stop.relative_error > 0 && objective.has_optimum();
  return known ? objective.optimum() : std::vector<double>{};
}

}  // namespace

template <class Real>
ViewRun<Real>::ViewRun(Participant<Real>& node, RunParameters parameters, std::uint64_t first_step,
                       std::span<const std::byte> x)
    : node_(node),
      objective_(node.objective_in(node.member_.view)),
      settings_(node.member_.settings),
      parameters_(std::move(parameters)),
      executor_(settings_, parameters_, node.member_.view, node.options_.self, objective_,
                node.network_, node.driver_, node.parts_.pool),
      context_(parameters_, objective_.dimension(),
               chunk_values(settings_, objective_, sizeof(Real)), node.parts_.pool, executor_),
      runner_(
          settings_, parameters_, node.member_.rank(), context_, optimum_of(settings_, objective_),
          [this](std::uint64_t step) { before_step(step); }, nullptr, first_step) {
  executor_.bind(context_);
  if (node.cluster_.quorum().can_spare(0)) executor_.stop_at_nan();
  context_.set_masks(node.membership_.masks());
  Vector<Real>& model = context_.state("x");
  const std::size_t bytes = static_cast<std::size_t>(model.size()) * sizeof(Real);
  if (!x.empty() && x.size() != bytes)
    throw ConfigError("the model of a neighbor has " + std::to_string(x.size()) + " bytes, not " +
                      std::to_string(bytes));
  if (x.empty())
    objective_.initial(model.data());
  else
    std::memcpy(model.data(), x.data(), bytes);
  if (const ClassPresence* const classes = node.options_.class_presence()) {
    const auto& members = node.member_.view.members;
    classes->leave_out(members, std::span<Real>(model.data(), bytes / sizeof(Real)));
    if (const std::string missing = classes->describe(members); !missing.empty())
      node.options_.log(missing);
  }
  if (settings_.synchrony.balances_rows()) row_pace_.emplace(node.options_.adoption->rows().size());
  const auto resumed = std::exchange(node.snapshot_, std::nullopt);
  if (resumed) runner_.resume(*resumed);
  write_checkpoints();
  runner_.plan_switches([this](bool made) {
    if (made) on_switched();
    return switching_.next();
  });
  node.result_.views.push_back({node.member_.view.members, first_step});
  node.options_.on_view_start(
      {node.member_.view, parameters_, first_step,
       std::as_bytes(std::span<const Real>(model.data(), bytes / sizeof(Real))), settings_,
       resumed ? &*resumed : nullptr});
  const Constants constants = constants_of(objective_);
  const auto lock = node.driver_.lock();
  switching_.begin_view(parameters_, constants, first_step, node.result_.switches);
}

// A cluster that starts again has all nodes, and knows of no switch.
template <class Real>
bool ViewRun<Real>::has_configured_graph() const {
  return node_.member_.has_all(node_.member_.view) && node_.state_.applied() == 0;
}

// Only in a view of all nodes, because an exact restart needs a checkpoint of all nodes. The steps
// of two nodes differ by at most the diameter, so this number of snapshots includes a common one.
template <class Real>
void ViewRun<Real>::write_checkpoints() {
  const std::uint64_t every = settings_.membership.checkpoint_every;
  if (!node_.options_.checkpoints || every == 0 || !has_configured_graph()) return;
  const std::uint64_t distance =
      parameters_.diameter > 0 ? parameters_.diameter : node_.member_.view.size();
  const auto keep =
      std::min<std::uint64_t>(2 + (distance + every - 1) / every, kMaxSnapshots - kModelsKept);
  runner_.keep_snapshots(every,
                         [this, keep, view = node_.member_.view.id](const Snapshot& snapshot) {
                           node_.options_.checkpoints->write(snapshot, view, keep);
                         });
}

// Wherever the runner cannot write a checkpoint of its own: while nodes are missing, on another
// graph or interval than the configured one, without common steps, and if one was due between
// views.
template <class Real>
void ViewRun<Real>::save_model_if_due(std::uint64_t step) {
  Checkpoints* const disk = node_.options_.checkpoints.get();
  const std::uint64_t every = settings_.membership.checkpoint_every;
  if (!disk || every == 0) return;
  const bool runner_writes =
      has_configured_graph() && runner_.mismatches().empty() && !settings_.synchrony.parcels();
  const std::uint64_t newest = disk->held().empty() ? 0 : disk->held().back().step;
  if (step / every <= newest / every || (runner_writes && step != node_.result_.views.back().step))
    return;
  save_model(step);
}

// A run that has made all its steps keeps its exact checkpoints, for a larger budget.
template <class Real>
void ViewRun<Real>::save_last_model(std::uint64_t step) {
  const Checkpoints* const disk = node_.options_.checkpoints.get();
  if (!disk || step >= settings_.stop.steps || !context_.state("x").allFinite()) return;
  if (step > (disk->held().empty() ? 0 : disk->held().back().step)) save_model(step);
}

template <class Real>
void ViewRun<Real>::save_model(std::uint64_t step) {
  const auto x = model_bytes();
  node_.options_.checkpoints->write({step, {{"x", {x.begin(), x.end()}}}, {}}, kModelOnly,
                                    kModelsKept);
}

template <class Real>
std::span<const std::byte> ViewRun<Real>::model_bytes() {
  const auto& x = context_.state("x");
  return std::as_bytes(std::span<const Real>(x.data(), static_cast<std::size_t>(x.size())));
}

template <class Real>
LocalState ViewRun<Real>::local_state() {
  const auto bytes = model_bytes();
  return {true, node_.step_, {bytes.begin(), bytes.end()}, {}};
}

template <class Real>
void ViewRun<Real>::before_step(std::uint64_t step) {
  const auto& options = node_.options_;
  if (options.kill_at && *options.kill_at == step) std::raise(SIGKILL);
  const Instant now = node_.transport_.now();
  if (step > 0) node_.result_.step_times.add(seconds_between(node_.last_step_, now));
  node_.last_step_ = now;
  node_.step_ = step;
  node_.member_.set_step(step);
  if (node_.isolated_ != options.isolation.covers(step)) {
    node_.isolated_ = !node_.isolated_;
    const auto lock = node_.driver_.lock();
    node_.network_.handshake.block_peers(node_.isolated_ ? options.isolation.nodes
                                                         : std::set<NodeId>{});
  }
  const auto model = model_bytes();
  if (options.on_step_start) options.on_step_start({step, model, context_.gossip_steps()});
  if (std::string& events = executor_.events(); options.store_events && events.size() > 4096)
    options.store_events(std::exchange(events, {}));
  save_model_if_due(step);
  node_.membership_.offer_model(model, step);
  executor_.begin_step(runner_.piggyback());
  if (node_.cluster_.quorum().awaits_restart(node_.member_.view, step)) {
    is_halted_ = true;
    runner_.halt();
  }
}

// All members have made this switch. A node that left the view earlier makes it at its next start.
template <class Real>
void ViewRun<Real>::on_switched() {
  const std::uint64_t step = node_.step_ = runner_.progress().step;
  node_.member_.set_step(step);
  const auto lock = node_.driver_.lock();
  node_.membership_.on_switched(runner_.switched()->parameters, step);
}

template <class Real>
void ViewRun<Real>::report_progress() {
  const Instant now = node_.transport_.now();
  CostShares gossip_steps = node_.gossip_steps_;
  gossip_steps += context_.gossip_steps();
  ParticipantReport current{runner_.progress(),  node_.elapsed(),
                            data_bytes_,         gossip_steps,
                            control_bytes_,      watch_.peer(),
                            watch_.seconds(now), runner_.mismatches(),
                            runner_.estimate(),  executor_.gradient_use().mean_age()};
  current.progress.step = node_.step_;
  node_.parts_.report(current);
  reported_step_ = node_.step_;
  reported_at_ = now;
}

template <class Real>
bool ViewRun<Real>::may_have_ended(const DoneBody& done) {
  const StopSettings& stop = settings_.stop;
  const Piggyback& known = runner_.piggyback();
  const RunStatus status = status_of(done.status);
  if (status == RunStatus::converged) return known.vote;
  if (status == RunStatus::failed) return (known.requests & Piggyback::kDiverged) != 0;
  // Common steps of two members differ by less than the number of members.
  const bool last_step =
      settings_.synchrony.parcels()
          ? runner_.progress().step >= stop.steps && !(known.requests & Piggyback::kStepsLeft)
          : node_.step_ + node_.member_.view.size() >= stop.steps;
  const bool out_of_time = stop.seconds > 0 && node_.elapsed() > stop.seconds;
  return last_step || out_of_time || node_.options_.is_asked_to_end() ||
         (known.requests & (Piggyback::kStop | Piggyback::kOutOfTime)) != 0;
}

template <class Real>
BeatBody ViewRun<Real>::status() {
  const Instant now = node_.transport_.now();
  watch_.wait_for(executor_.waiting_for(), now);
  return {node_.step_, watch_.peer(), watch_.seconds(now),
          executor_.computing() ? seconds_between(node_.last_step_, now) : 0};
}

template <class Real>
bool ViewRun<Real>::run() {
  const auto& options = node_.options_;
  const StopSettings& stop = settings_.stop;
  const auto may_have_ended = [this](const DoneBody& done) { return this->may_have_ended(done); };
  while (!finished()) {
    runner_.advance();
    if (is_halted_) return false;
    if (node_.step_ != reported_step_ || node_.transport_.now() - reported_at_ > milliseconds(200))
      report_progress();
    const EndRequest request = options.end_request();
    if (request == EndRequest::abort) throw LostError("this node has ended at once");
    const bool leaves = request == EndRequest::leave &&
                        (options.others_wait || (node_.cluster_.quorum().can_spare(options.self) &&
                                                 !node_.cluster_.is_only_listener()));
    if (request != EndRequest::none) runner_.request(leaves ? Piggyback::kLeave : Piggyback::kStop);
    if (stop.seconds > 0 && node_.elapsed() > stop.seconds) runner_.request(Piggyback::kOutOfTime);
    if (finished()) break;
    auto lock = node_.driver_.lock();
    if (request != EndRequest::none && !leaves) node_.member_.sign_stop();
    switching_.poll(lock);
    if (row_pace_) publish_pace();
    const CostShares before = std::exchange(data_bytes_, node_.network_.data_bytes());
    if (data_bytes_.algorithm != before.algorithm) name_long_step();
    control_bytes_ = node_.network_.control_bytes();
    if (executor_.advance()) {
      watch_.reset();
      continue;
    }
    node_.network_.own.status = status();
    watch_.require_progress(node_.transport_.now());
    if (const auto text =
            watch_.name_long_wait("this node", node_.transport_.now(), node_.notable_wait_))
      options.name_wait(*text);
    name_pause();
    if (excludes_broken_member()) return false;
    if (const Link* missing = executor_.needs_frame_of())
      node_.membership_.expect_frame(missing->peer(), may_have_ended);
    if (node_.member_.exit) return false;
    node_.network_.poll(executor_.idle_time(milliseconds(100)));
    if (node_.membership_.changed(may_have_ended)) return false;
    if (executor_.advance()) watch_.reset();
  }
  if (runner_.status() != RunStatus::left || options.end_request() == EndRequest::leave)
    return true;
  node_.step_ = runner_.progress().step;
  node_.membership_.expect_departure();
  return false;
}

// A node with steps of its own stands still after the last one, and while the target is tested. Its
// neighbors still answer then, so no single wait is long.
template <class Real>
void ViewRun<Real>::name_pause() {
  if (!settings_.synchrony.parcels() || executor_.computing() || named_step_ == node_.step_ ||
      node_.transport_.now() - node_.last_step_ <= kNotableWait)
    return;
  const bool is_last = node_.step_ + 1 >= settings_.stop.steps;
  if (!is_last && (watch_.peer() || runner_.ended() || settings_.stop.gradient_norm == 0)) return;
  named_step_ = node_.step_;
  node_.options_.log(is_last ? "this node has made all its steps, and waits for slower ones"
                             : "the nodes pause to test shared.stop.gradient_norm on one model");
}

// A step of many mixes may take minutes although no single wait is long. In the first step of a
// view, that looks like a hang. The line is true only if a vector has just been sent.
template <class Real>
void ViewRun<Real>::name_long_step() {
  if (settings_.synchrony.parcels() || node_.step_ != node_.result_.views.back().step ||
      named_step_ == node_.step_)
    return;
  const std::chrono::duration<double> computed(executor_.gradient_use().seconds);
  if (node_.transport_.now() - began_at_ - computed <= kNotableWait) return;
  named_step_ = node_.step_;
  node_.options_.log("step " + std::to_string(node_.step_) +
                     " takes long, but the nodes are still exchanging its vectors");
}

template <class Real>
bool ViewRun<Real>::excludes_broken_member() {
  if (const auto source = executor_.source_of_nan()) {
    if (*source == node_.options_.self)
      throw RunError(
          "diverged: a value of this node is no longer finite, unlike those of its neighbors; is "
          "the step size too large?");
    node_.network_.expel(*source, "it sends values that are not finite");
    return true;
  }
  watch_.expel_if_stalled(node_.transport_.now());
  return false;
}

template <class Real>
void ViewRun<Real>::publish_pace() {
  const Pace& known = node_.state_.pace(node_.options_.self);
  const auto now = row_pace_->news(executor_.gradient_use(), known.picoseconds);
  if (!now) return;
  node_.state_.merge_pace(node_.options_.self, {known.revision + 1, *now});
  node_.network_.broadcast_state();
}

// If nodes leave, every member stays in the view until its neighbors have everything that they need
// to finish the agreement round.
template <class Real>
bool ViewRun<Real>::finished() {
  if (!runner_.ended()) return false;
  const auto lock = node_.driver_.lock();
  if (runner_.status() == RunStatus::converged && node_.cluster_.holds_result()) {
    node_.membership_.offer_model(model_bytes(), node_.step_);
    return false;
  }
  return runner_.status() != RunStatus::left ||
         node_.membership_.neighbors_finished(executor_.streams());
}

template class ViewRun<float>;
template class ViewRun<double>;

}  // namespace starling::participant
