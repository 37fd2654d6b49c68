#include "node/embedding/views/program_run.h"

#include <csignal>
#include <utility>

#include "node/cli/error.h"
#include "node/cluster/open/join_handshake.h"
#include "node/config/in_place.h"
#include "node/embedding/views/program_checkpoints.h"
#include "node/embedding/views/program_view.h"

namespace starling::embedding {

namespace {

class ProgramRun {
 public:
  ProgramRun(const LiveCluster& cluster, ProgramState& program);
  ~ProgramRun();
  ProgramRun(const ProgramRun&) = delete;
  ProgramRun& operator=(const ProgramRun&) = delete;

  ParticipantResult run();

 private:
  std::optional<std::vector<std::byte>> state_for_guest();
  RunParameters join();
  RunParameters next_view();
  Membership::Start agree();
  void resume(const Membership::Start& start);
  void use_disk_if_no_model_lives(const Membership::Start& start);
  void save(const std::string& failure = {});
  void announce_departure();
  void send_done(RunStatus status, bool abandon);

  const LiveCluster& cluster_;
  ProgramState& program_;
  ParticipantOptions options_;
  Membership membership_;
  ProgramContext context_;
  LocalState& local_ = context_.local;
  bool ends_with_all_ = false;
};

ProgramRun::ProgramRun(const LiveCluster& cluster, ProgramState& program)
    : cluster_(cluster),
      program_(program),
      options_(cluster.options),
      membership_(options_, cluster.state, cluster.network, cluster.driver, cluster.transport),
      context_{cluster, program, membership_, options_.settings} {
  options_.mixes_in_place = true;
  options_.compares_progress = program.way->has_own_pace();
  options_.model_for_guests = [this] { return state_for_guest(); };
  // A checkpoint may turn out to be of a run that gossips.
  options_.mixing_need = [](const Settings& settings, bool has_schedule) {
    const bool may_gossip =
        has_schedule || names_gossip(settings) || settings.membership.checkpoint_every > 0;
    return may_gossip ? MixingNeed::spectrum : MixingNeed::graph;
  };
  options_.while_waiting = [this](Lock& lock, bool) {
    context_.await_view();
    context_.advance_inner(lock);
  };
  options_.on_long_wait = [this](const std::string& text) {
    program_.long_wait = text;
    if (program_.opened) context_.report();
  };
  if (options_.join) context_.enter_job();
  program.way->enter(context_, options_);
  context_.result.algorithm = {options_.settings.algorithm.kind, options_.settings.algorithm.why};
  program_.slot.attach(&cluster.transport);
  const auto lock = cluster_.driver.lock();
  cluster.network.spread(program.clock->news());
  const Framing framing = context_.framing();
  const Post::Options post{&cluster.network, framing.chunk_bytes, framing.hashes,
                           most_mean_values(program.model->dimension())};
  program.neighbor_calls.connect(post);
  program.newest_values.connect(post);
}

ProgramRun::~ProgramRun() {
  program_.slot.attach(nullptr);
  const auto lock = cluster_.driver.lock();
  program_.way->leave();
  program_.neighbor_calls.disconnect();
  program_.newest_values.disconnect();
}

// A program that has not begun passes on what it has received itself.
std::optional<std::vector<std::byte>> ProgramRun::state_for_guest() {
  if (!program_.opened && !local_.model.empty()) return local_.model;
  if (!program_.opened && program_.joined_state) return sealed(*program_.joined_state);
  if (!program_.opened || !program_.gives_state) return sealed({});
  auto state = program_.slot.take_state();
  return state ? std::optional(sealed(std::move(*state))) : std::nullopt;
}

Membership::Start ProgramRun::agree() {
  const auto constants = [inner = program_.inner](const View& view) {
    return inner ? inner->constants(view) : Constants{};
  };
  options_.absence_loses_model = program_.way->has_own_models();
  Membership::Start start = membership_.agree(context_.settings, constants, local_);
  const bool has_moved = options_.join && !options_.join->entry().founds && !program_.is_member;
  program_.is_outdated = start.is_outdated || (has_moved && !program_.way->has_own_pace());
  // The view may end before it has begun. The next one must not take the checkpoints for too new.
  if (!program_.opened && !options_.compares_progress) local_.step = start.step;
  return start;
}

void ProgramRun::resume(const Membership::Start& start) {
  // The view compares the files. None of them replaces the model of a running majority.
  if (options_.compares_progress) {
    context_.read_newest_checkpoint();
    if (!start.joins_run && program_.file)
      options_.log("resuming at step " + std::to_string(program_.file->own.mixes));
    if (start.joins_run && program_.file) program_.model->history = {};
    return;
  }
  if (start.checkpoint) {
    program_.joined_state.reset();  // it belongs to an older model
    restore(program_, options_.checkpoints->read(*start.checkpoint),
            context_.settings.topology.nodes);
    if (!start.exact && program_.way->memory()) program_.model->history.spoiled = 1;  // may differ
    options_.log("resuming at step " + std::to_string(start.step) +
                 (start.exact ? ", exactly" : ", with the latest checkpoint of any node"));
  }
  options_.checkpoints->forget_after(start.step);
}

// A guest has only the state of a neighbor's program. If that neighbor has died before it could
// give its model, the view compares the files.
void ProgramRun::use_disk_if_no_model_lives(const Membership::Start& start) {
  History& history = program_.model->history;
  if (start.has_runner || program_.opened || history.has_model) return;
  program_.joined_state.reset();
  context_.read_newest_checkpoint();
  if (!history.has_model) return;
  if (program_.way->memory()) history.spoiled = 1;
  program_.is_outdated = false;
  options_.warn("no member has a model in its memory; this node has a checkpoint of step " +
                std::to_string(history.mixes));
}

RunParameters ProgramRun::join() {
  {
    const auto lock = cluster_.driver.lock();
    context_.started_at = context_.last_mix_at = cluster_.transport.now();
    if (options_.grown) {
      context_.started_at -= options_.grown->elapsed;
      local_ = {true, options_.grown->step, {}, {}};
    }
    if (local_.has_model) cluster_.network.set_has_model();
    cluster_.network.start();
  }
  if (options_.checkpoints && !local_.has_model) local_.snapshots = options_.checkpoints->held();
  Membership::Start start = agree();
  context_.take_start();
  if (options_.checkpoints && !program_.opened) resume(start);
  if (options_.join) return std::move(start.parameters);
  use_disk_if_no_model_lives(start);
  if (!local_.has_model && !program_.inner && !membership_.has_all_nodes())
    context_.notify("the job begins with " + membership_.describe_members() +
                    "; if it has ended before, this run replaces its result");
  options_.log(
      "running with " + std::to_string(membership_.view().size()) + " of " +
      std::to_string(cluster_.state.listed().size()) + " nodes, " +
      (program_.inner ? "algorithm " + start.parameters.algorithm.kind : "mixing in place"));
  return std::move(start.parameters);
}

RunParameters ProgramRun::next_view() {
  const View before = membership_.view();
  if (program_.opened) local_ = {true, program_.model->mixes(), {}, {}};
  local_.has_model = true;
  local_.is_guest = program_.model->history.has_model == 0;
  if (!local_.is_guest) local_.snapshots.clear();
  local_.may_have_ended = [this](const DoneBody& done) { return context_.may_have_ended(done); };
  Membership::Start start = agree();
  if (options_.join) return std::move(start.parameters);
  use_disk_if_no_model_lives(start);
  options_.log("from step " + std::to_string(local_.step) + ": " +
               membership_.describe_change(before));
  return std::move(start.parameters);
}

ParticipantResult ProgramRun::run() {
  try {
    for (RunParameters parameters = join();; parameters = next_view()) {
      ProgramView view(context_, std::move(parameters));
      if (!view.run()) continue;
      ends_with_all_ = true;
      send_done(RunStatus::stopped, false);
      break;
    }
  } catch (const NeighborDone& neighbor) {
    if (!program_.opened) throw LostError(ended_before_joining(neighbor));
    send_done(RunStatus::stopped, true);
  } catch (const Departure&) {
    announce_departure();
    send_done(RunStatus::left, true);
    if (options_.signal() == SIGKILL) throw LostError("this node has ended at once");
  } catch (Growth& growth) {
    growth.elapsed = cluster_.transport.now() - context_.started_at;
    send_done(RunStatus::left, true);
    throw;
  } catch (const LostError& error) {
    if (options_.signal() == SIGKILL) throw;
    // After the last mean, a program that closes has missed only the goodbye of the others.
    if (!program_.closed || !program_.calls->has_finished()) {
      save(error.what());
      throw;
    }
    send_done(RunStatus::stopped, true);
  }
  if (!program_.mismatch.empty()) {
    save(program_.mismatch);
    throw ConfigError(program_.mismatch);
  }
  save();
  return std::move(context_.result);
}

void ProgramRun::save(const std::string& failure) {
  const SharedModel& model = *program_.model;
  ParticipantResult& result = context_.result;
  result.steps = result.progress.step = model.mixes();
  result.wall_seconds = context_.elapsed();
  result.has_last_mean = program_.calls->has_finished();
  const Payload values = program_.way->conclude(result);
  if (program_.inner) program_.inner->conclude(result);
  // A model file holds float32 or float64.
  if (program_.opened && !result.views.empty() && size_of(model.type) > 2)
    cluster_.save(values.bytes, result, failure);
  context_.write_last_checkpoint(ends_with_all_);
}

// For a moment, this node still passes on the same news of nodes that leave with it.
void ProgramRun::announce_departure() {
  constexpr Instant kMoment = std::chrono::milliseconds(100);
  const auto lock = cluster_.driver.lock();
  membership_.announce_departure();
  for (const Instant begin = cluster_.transport.now(); cluster_.transport.now() < begin + kMoment;)
    cluster_.network.poll(kMoment / 4);
}

void ProgramRun::send_done(RunStatus status, bool abandon) {
  const auto lock = cluster_.driver.lock();
  Network& network = cluster_.network;
  program_.closers = membership_.view().members;
  std::erase_if(program_.closers, [this](NodeId i) { return !cluster_.state.wishes(i).stop; });
  ParticipantResult& result = context_.result;
  send_done_and_wait(network, cluster_.transport, options_,
                     {program_.model->mixes(), 0, std::string(to_string(status)), ""}, abandon,
                     [] { return true; });
  result.status = status;
  result.bytes_sent = network.data_bytes();
  result.control_bytes_sent = network.control_bytes();
}

}  // namespace

void ProgramState::prepare(const Config& config, NodeId node, ValueType type, Storage start) {
  model.emplace(SharedModel{type, std::move(start)});
  calls.emplace(*model);
  way = names_pairwise(config)          ? make_pair_way(config, *model, *calls)
        : config.shared.mixing.robust() ? make_robust_way(config, *model, *calls)
                                        : make_exact_way(config, node, *model, *calls);
  in_lockstep = !model->moves_alone();
  clock = JobClock::make(node, in_lockstep);
  if (codes_changes(config.shared)) advice.rule_out_pairwise();
}

// A program that is in another call has made all its neighbor calls before the end.
Wish ProgramState::stop() const {
  const std::uint64_t made = neighbor_calls.count();
  if (!stop_at || (made < stop_calls && !calls->wish() && !says_goodbye)) return std::nullopt;
  return Collective{Kind::stop, 0, std::min(made, stop_calls)}.at(*stop_at);
}

bool ProgramState::runs_algorithm() const { return inner && inner->ends_with_mean(); }

ParticipantResult run_program(const LiveCluster& cluster, ProgramState& program) {
  return ProgramRun(cluster, program).run();
}

ParticipantResult run_inner_program(const LiveCluster& cluster, const Config& config,
                                    InnerProgram& inner) {
  const bool single = config.shared.precision == Precision::float32;
  ProgramState program;
  program.inner = &inner;
  program.prepare(config, cluster.options.self, single ? ValueType::float32 : ValueType::float64,
                  allocate(0));
  try {
    return run_program(cluster, program);
  } catch (Growth& growth) {
    if (const SharedModel& model = *program.model; program.opened) {
      growth.step = model.mixes();
      growth.progress = program.clock->progress();
      growth.model.assign(model.values.bytes.begin(), model.values.bytes.end());
    }
    throw;
  }
}

}  // namespace starling::embedding
