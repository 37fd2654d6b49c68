#include "node/engines/embedding/views/program_context.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "node/cli/error.h"
#include "node/cli/invariant.h"
#include "node/engines/embedding/views/inner_program.h"
#include "node/engines/embedding/views/program_checkpoints.h"
#include "node/network/cluster/membership/membership.h"
#include "node/network/cluster/network/network.h"
#include "node/network/cluster/timings.h"
#include "topology/text.h"

namespace starling::embedding {

namespace {

constexpr std::size_t kMostNotices = 4;

// Members whose collectives name a step are fewer mixes apart than there are members. So these
// checkpoints include a common one.
std::size_t checkpoints_to_keep(const SharedModel& model, const Settings& settings) {
  const std::uint64_t apart = model.step() ? settings.topology.nodes - 1 : 0;
  const std::uint64_t every = settings.membership.checkpoint_every;
  return std::min<std::uint64_t>(2 + (every == 0 ? 0 : apart / every), kMaxSnapshots);
}

}  // namespace

double ProgramContext::elapsed() const { return in_seconds(now() - started_at); }

// No member completes the last collective before all have begun it.
bool ProgramContext::may_have_ended(const DoneBody& done) const {
  return status_of(done.status) == RunStatus::stopped &&
         (end.stops() || end.says_goodbye() || role.believes_any_stop());
}

bool ProgramContext::departs_at(EndRequest request) const {
  return request == EndRequest::abort ||
         (request == EndRequest::leave && !end.stops() && role.kind().may_leave());
}

// After its handover, the node needs time to say goodbye and to save its model.
bool ProgramContext::leaves() {
  if (!cluster.options.is_asked_to_end() && end.hands_over()) {
    const auto notice =
        std::chrono::round<Instant>(std::chrono::duration<double>(cluster.options.notice_s));
    end.follow_handover(program.way->has_handed_over() && !role.awaits_heir(),
                        std::max(notice / 2, notice - timings.last_wait * 3 / 2), now());
  }
  if (!member.exit && departs_at(cluster.options.end_request())) {
    if (!role.kind().may_leave()) throw LostError("this node has ended at once");
    member.exit = Departure{};
  }
  return member.exit.has_value();
}

void ProgramContext::look_for_end(const Wish& seen) {
  look_for_hang(seen);
  // A request to leave that came just after leaves() would look like a stop for all. So ask first.
  const bool is_asked = cluster.options.is_asked_to_end();
  if (leaves()) return;
  const bool is_late = settings.stop.seconds > 0 && elapsed() > settings.stop.seconds;
  if (is_asked) member.sign_stop();
  if ((is_asked || is_late) && program.runs_algorithm())
    end.demand_finish();
  else if (is_late)
    end.stop_at(JobEnd::Cause::budget, 0);
  else if (is_asked)
    end.stop_at(JobEnd::Cause::stop, end.is_closed() ? program.model->step().value_or(0) : 0,
                program.neighbor_calls.count());
  note_stop(seen);
}

// Programs also meet in the closing channel before their first step.
void ProgramContext::look_for_hang(const Wish& seen) {
  if (program.inner || !program.opened || member.exit) return;
  const bool holds_end = seen && seen->is_of_end() && !program.waits() && !end.is_closed() &&
                         (seen->kind != Kind::mean || program.clock->news()->made() > 0);
  const auto why = end.hang.look(holds_end, program.clock->own().steps, now());
  if (!why) return;
  if (!role.kind().may_leave()) throw LostError(*why);
  end.fail(JobEnd::Cause::hang, *why);
  member.exit = Departure{};
}

bool ProgramContext::is_stopped_by_command() const {
  const EndRequest request = cluster.options.end_request();
  return request != EndRequest::none && !departs_at(request) && !end.is_own_request() &&
         !program.inner && !program.has_mean_of_stop();
}

void ProgramContext::note_stop(const Wish& seen) {
  if (is_a(seen, Kind::stop)) end.stop_at(JobEnd::Cause::stop, seen->step, seen->begin);
}

// The objective of a node with rows of its own exists only when the members have agreed.
void ProgramContext::take_start() {
  if (std::exchange(has_start, true)) return;
  SharedModel& model = *program.model;
  if (program.inner) {
    require(!program.opened && !program.way->memory(), "only a plain model gets its values late");
    model.values = program.inner->start_values();
    if (model.moves_alone()) model.let_move_alone();
    const Growth* const grown = cluster.options.grown.get();
    if (grown && grown->model.size() == model.values.bytes.size()) {
      copy_bytes(grown->model, model.values.bytes);
      model.history.mixes = grown->step;
      program.clock->resume(grown->progress, grown->step);
      model.history.collectives = model.history.model = 1;  // on all members, so each keeps its own
    }
  }
  if (program.opened) local.model.clear();  // it returns to a cluster that has grown without it
  if (local.model.empty()) return;
  program.joined_state = seal.unsealed(std::exchange(local.model, {}));
  model.history.has_model = 0;
}

void ProgramContext::read_newest_checkpoint() {
  const auto& checkpoints = cluster.options.checkpoints;
  if (checkpoints && !checkpoints->held().empty() && !cluster.options.grown)
    restore(program, checkpoints->read(checkpoints->held().back()), settings.topology.nodes);
}

// An algorithm keeps the count of the farthest member: it ends the run, and bounds epsilon.
void ProgramContext::become_member() {
  JobClock& clock = *program.clock;
  HostCounts own = clock.news()->counts_of(cluster.options.self);
  program.is_member = true;
  program.is_foreign = false;
  if (const HostCounts before = clock.own(); program.opened)  // it comes from another part
    return clock.become_member({own.made, before.steps, before.mixes, before.mark});
  if (program.file && program.file->own.steps >= own.steps)
    own = {own.made, program.file->own.steps, program.file->own.mixes, own.mark};
  clock.become_member(own);
  if (!program.way->has_own_pace()) return;
  program.first_mark = program.model->history.mark;
  std::uint64_t& mixes = program.model->history.mixes;
  if (program.runs_algorithm())
    mixes = std::max(mixes, own.mixes);
  else if (own.mixes > 0)
    mixes = own.mixes;
  if (cluster.options.grown) checkpoint_clock.make_due();
  if (!program.file) return;
  // This node may have died before the others heard of its last steps.
  constexpr std::uint64_t kUntoldMixes = 100;
  const std::uint64_t every = settings.membership.checkpoint_every;
  const std::uint64_t near = (every == 0 ? kUntoldMixes : every) * settings.topology.nodes;
  if (program.file->progress > clock.progress() + near)
    notify(named_warning("unused_checkpoint",
                         "the job is at progress " + std::to_string(clock.progress()) +
                             ", and does not use " +
                             cluster.options.checkpoints->set_aside_after(0) + " of progress " +
                             std::to_string(program.file->progress) + ", which stays"));
  cluster.options.checkpoints->forget_after(mixes);
}

void ProgramContext::announce_view(Lock& lock, const View& view, const RunParameters& parameters) {
  const SharedModel& model = *program.model;
  if (program.inner) program.inner->use(view, parameters);
  if (program.inner) program.inner->use_masks(membership.masks());
  member.set_step(model.mixes());
  role.record_view(*this, view);
  const auto host_of = [this](NodeId i) { return role.host_of(i); };
  program.parting.follow(
      std::vector(std::from_range, view.members | std::views::transform(host_of)),
      program.clock->progress());
  result.views.push_back({view.members, model.mixes()});
  const Unlocked unlocked(cluster.driver, lock);
  cluster.options.events->on_view_start({view, parameters, model.mixes(), model.values.bytes,
                                         settings, nullptr, model.history.progress, role.slot()});
}

void ProgramContext::begin_merge(const Payload& theirs) {
  const auto& [own, weights] = *program.apart;
  // With fixed ids, a process that returns mixes before its first view, and was not apart.
  if (!role.slot() && program.model->history.begun.number == 0) return;
  if (program.refuses_jumps) require_mergeable(program.model->type, own, theirs, weights);
  notify(named_warning("merged",
                       "this host was apart from the others; in the mean of both models, "
                       "its part counts " +
                           with_digits(100 * weights.of_part, 2) + " %"));
}

void ProgramContext::open_program(Lock& lock) {
  if (std::exchange(program.opened, true)) return;
  const Unlocked unlocked(cluster.driver, lock);
  Payload model = program.calls->whole_model();
  // After an interrupted mix, the model holds the next step of the leader. It must not count twice.
  if (program.model->history.spoiled && !program.way->has_own_models())
    program.calls->fall_behind();
  program.slot.answer({std::move(model), {}});
}

void ProgramContext::take_request(Lock& lock) {
  const auto request = program.slot.take_request();
  if (!request) return;
  end.hang.note_call();
  if (request->call) return program.neighbor_calls.accept(request->call);
  Calls& calls = *program.calls;
  if (request->access) {
    {
      const Unlocked unlocked(cluster.driver, lock);
      request->access();
      program.slot.answer({});
    }
    if (const std::uint64_t progress = std::exchange(program.loaded_progress, 0))
      role.on_load(progress);
    return;
  }
  {
    const Unlocked unlocked(cluster.driver, lock);
    if (!request->is_counted)
      program.clock->accept(request->collective, request->weight, request->mark);
    calls.accept(*request);
    if (!calls.has_answer()) program.way->accept(*request);
  }
  if (calls.has_answer()) answer(lock);
  if (const auto advice = program.advice.take())
    cluster.options.warn(result.advice = named_warning("slow_mixing", *advice));
}

Laggards ProgramContext::own_laggards() const {
  const NodeId self = cluster.options.self;
  const auto [peer, delay] = cluster.network.heartbeats.slowest_link();
  Laggards own = Laggards::of(self, program.advice.work(),
                              {std::min(self, peer), std::max(self, peer)}, delay);
  own.other_call = program.calls->wish().value_or(Collective{}).other_call();
  return own;
}

void ProgramContext::end_mix(Lock& lock, const Laggards& of_all) {
  const SharedModel& model = *program.model;
  const Instant before = std::exchange(last_mix_at, now());
  result.step_times.add(in_seconds(last_mix_at - before));
  member.set_step(model.mixes());
  program.advice.end_mix(last_mix_at, of_all);
  other_call = of_all.other_call;
  program.clock->end_mix(model.mixes());
  if (program.way->has_own_pace())  // other ways make no step that the others have not seen
    program.parting.count_steps(program.clock->own().steps, program.clock->progress(),
                                cluster.network.options.silence(), last_mix_at);
  const bool another_has_ended =
      other_call == Laggards::kInFinish || other_call == Collective::kClosingChannel + 1;
  if (const auto text = program.lone.look(another_has_ended && !program.inner, program.in_lockstep,
                                          program.clock->own().steps, last_mix_at))
    cluster.options.warn(program.lone_training = named_warning("lone_training", *text));
  answer(lock);
  const auto& checkpoints = cluster.options.checkpoints;
  const std::uint64_t every = settings.membership.checkpoint_every;
  if (!checkpoints || (every == 0 ? !checkpoint_clock.is_due() : model.mixes() % every != 0))
    return;
  cluster.network.flush();
  const Unlocked unlocked(cluster.driver, lock);
  // Not the view, which ends at another mix on each member: the step alone names a checkpoint.
  checkpoint_clock.write(
      [&] { checkpoints->write(snapshot_of(program), 0, checkpoints_to_keep(model, settings)); });
}

// The members may differ in their mixes and in the last mean, so only a common end is exact. For
// the same reason, a checkpoint that all members may have is never replaced.
void ProgramContext::write_last_checkpoint(bool ends_with_all) const {
  const auto& checkpoints = cluster.options.checkpoints;
  const SharedModel& model = *program.model;
  if (!checkpoints || !program.opened || result.views.empty() || model.mixes() == 0) return;
  const bool own_pace = program.way->has_own_pace();
  if (!own_pace && !checkpoints->held().empty() && checkpoints->held().back().step >= model.mixes())
    return;
  checkpoints->write(snapshot_of(program), ends_with_all || own_pace ? 0 : kModelOnly,
                     checkpoints_to_keep(model, settings));
}

// The program may free its vector as soon as it has the answer, so no frame may refer to it.
void ProgramContext::answer(Lock& lock) {
  report();
  if (!program.calls->has_answer()) return;
  while (program.calls->lends_values()) cluster.network.poll(std::chrono::microseconds(100));
  const Unlocked unlocked(cluster.driver, lock);
  program.slot.answer(program.calls->take_answer());
}

void ProgramContext::advance_inner(Lock& lock) {
  if (!program.inner || !program.opened) return;
  const Unlocked unlocked(cluster.driver, lock);
  program.inner->advance(program);
}

void ProgramContext::notify(const std::string& text) {
  if (program.notices.size() == kMostNotices) program.notices.erase(program.notices.begin());
  cluster.options.warn(program.notices.emplace_back(text));
}

void ProgramContext::name_long_wait(Instant now) {
  if (program.opened && !program.waits() && !end.is_closed()) return;  // it does not wait
  const char* const who = program.inner ? "this node" : "this program";
  if (const auto text = watch.name_long_wait(who, now, program.notable_wait))
    cluster.options.name_wait(*text);
}

void ProgramContext::report() {
  role.publish(*this);
  reported_at = cluster.driver.now();
  program.parting.note_time(reported_at);
  result.progress.step = program.model->mixes();
  result.progress.contraction_promised = result.mixing.contraction_promised;
  ParticipantReport now{result.progress,
                        elapsed(),
                        cluster.network.data_bytes(),
                        result.gossip_steps,
                        cluster.network.control_bytes(),
                        watch.peer(),
                        watch.seconds(reported_at)};
  now.advice = result.advice;
  now.lone_training = program.lone_training;
  now.notices = program.notices;
  now.last_mean = end.hosts;
  now.end_phase = end.name_of_phase();
  now.end_reason = end.name_of_cause();
  now.token = program.job.token;
  now.job_progress = program.clock->progress();
  if (other_call > 0)
    now.others_wait_in =
        other_call == Laggards::kInFinish ? "finish" : "mean " + std::to_string(other_call - 1);
  program.way->describe(now);
  cluster.report(now);
}

}  // namespace starling::embedding
