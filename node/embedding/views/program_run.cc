#include "node/embedding/views/program_run.h"

#include <csignal>
#include <utility>

#include "node/cli/error.h"
#include "node/cluster/membership/membership.h"
#include "node/config/in_place.h"
#include "node/embedding/views/program_checkpoints.h"
#include "node/embedding/views/program_view.h"

namespace starling::embedding {

namespace {

class ProgramRun final : Workload {
 public:
  ProgramRun(const LiveCluster& cluster, ProgramState& program);
  ~ProgramRun() override;
  ProgramRun(const ProgramRun&) = delete;
  ProgramRun& operator=(const ProgramRun&) = delete;

  ParticipantResult run();

 private:
  Constants constants(const View& view) override {
    return program_.inner ? program_.inner->constants(view) : Constants{};
  }
  MixingNeed mixing_need() const override;
  bool mixes_in_place() const override { return true; }
  bool has_own_models() const override { return program_.way->has_own_models(); }
  bool has_own_pace() const override { return program_.way->has_own_pace(); }
  void require_schedule(const Schedule* schedule) const override {
    if (needs_all_links(schedule) || (schedule && !program_.way->can_gossip()))
      throw SettingsError(
          "this program needs an undirected graph, and a static one with a codec or an outer "
          "optimizer");
  }
  std::optional<std::vector<std::byte>> copy_for_guests(std::span<const std::byte>) override;
  void while_fetching(std::span<const std::byte> so_far) override {
    program_.slot.show_state(so_far);
    context_.seal.follow(so_far);
  }
  void while_waiting(Lock& lock, bool enough_are_present) override;
  bool wants_view() override { return program_.way->wants_view(); }
  void use_members(Lock& lock, const View& view, RunParameters&& known) override {
    program_.way->use_members(lock, view, std::move(known));
  }

  std::optional<RunParameters> join();
  std::optional<RunParameters> next_view();
  std::optional<Start> agree();
  void resume(const Start& start);
  void leave();
  void save(const std::string& failure = {});
  void announce_departure();
  void send_done(RunStatus status, bool abandon);

  const LiveCluster& cluster_;
  ProgramState& program_;
  const ParticipantOptions& options_ = cluster_.options;
  Member member_{options_, *this, cluster_.state, cluster_.network, cluster_.driver};
  const std::unique_ptr<ProgramRole> role_ = ProgramRole::make(member_, program_);
  Membership membership_{member_, role_->kind()};
  ProgramContext context_{cluster_, program_, member_, membership_, *role_};
  LocalState& local_ = member_.local;
  bool ends_with_all_ = false;
};

ProgramRun::ProgramRun(const LiveCluster& cluster, ProgramState& program)
    : cluster_(cluster), program_(program) {
  role_->enter(context_);
  program.way->enter(context_);
  context_.result.algorithm = {options_.settings.algorithm.kind, options_.settings.algorithm.why};
  program_.slot.attach(&cluster.transport);
  const auto lock = cluster_.driver.lock();
  cluster.network.gossip.news = program.clock->news();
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

// A checkpoint may turn out to be of a run that gossips.
MixingNeed ProgramRun::mixing_need() const {
  if (has_own_pace()) return MixingNeed::weights;
  const Settings& settings = member_.settings;
  const bool may_gossip =
      member_.schedule || names_gossip(settings) || settings.membership.checkpoint_every > 0;
  return may_gossip ? MixingNeed::spectrum : MixingNeed::graph;
}

void ProgramRun::while_waiting(Lock& lock, bool enough_are_present) {
  program_.neighbor_calls.receive();
  if (program_.opened) {
    program_.newest_values.advance();
    if (context_.leaves()) return;
    role_->publish(context_);
    local_.step = program_.model->mixes();  // a way may mix meanwhile
  }
  program_.way->advance_between_views(lock, enough_are_present);
}

// A program that has not begun passes on what it has received itself.
std::optional<std::vector<std::byte>> ProgramRun::copy_for_guests(std::span<const std::byte>) {
  if (!program_.opened && !local_.model.empty()) return local_.model;
  if (!program_.opened && program_.joined_state) return sealed(*program_.joined_state);
  if (!program_.opened || !program_.gives_state) return sealed({});
  return program_.slot.take_state();  // MixingNode has sealed it
}

std::optional<Start> ProgramRun::agree() {
  auto start =
      membership_.agree([this](const DoneBody& done) { return context_.may_have_ended(done); });
  if (!start) return start;
  program_.is_outdated = start->is_outdated;
  // The view may end before it has begun. The next one must not take the checkpoints for too new.
  if (!program_.opened && !has_own_pace()) local_.step = start->step;
  return start;
}

void ProgramRun::resume(const Start& start) {
  // The view compares the files. None of them replaces the model of a running majority.
  if (has_own_pace()) {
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

std::optional<RunParameters> ProgramRun::join() {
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
  std::optional<Start> start = agree();
  if (!start) return std::nullopt;
  context_.take_start();
  if (options_.checkpoints && !program_.opened) resume(*start);
  role_->begin_view(context_, *start, nullptr);
  return std::move(start->parameters);
}

std::optional<RunParameters> ProgramRun::next_view() {
  if (member_.exit) return std::nullopt;
  const View before = member_.view;
  if (program_.opened) local_ = {true, program_.model->mixes(), {}, {}};
  local_.has_model = true;
  local_.is_guest = program_.model->history.has_model == 0;
  if (!local_.is_guest) local_.snapshots.clear();
  std::optional<Start> start = agree();
  if (!start) return std::nullopt;
  role_->begin_view(context_, *start, &before);
  return std::move(start->parameters);
}

// Tells the neighbors why this node is done. A host that moves just hangs up.
void ProgramRun::leave() {
  if (const auto* const neighbor = member_.exit_by<NeighborDone>()) {
    if (!program_.opened) throw LostError(ended_before_joining(*neighbor));
    return send_done(RunStatus::stopped, true);
  }
  if (Growth* const growth = member_.exit_by<Growth>())
    growth->elapsed = cluster_.transport.now() - context_.started_at;
  const bool departs = member_.exit_by<Departure>();
  if (const auto lock = cluster_.driver.lock(); departs && role_->awaits_heir()) {
    context_.notify(
        "the last member leaves before a newcomer has the model; the run folder has it");
    context_.report();
  }
  if (departs) announce_departure();
  if (!member_.exit_by<Move>()) send_done(RunStatus::left, true);
  if (!departs)
    context_.result.next = member_.exit;
  else if (options_.signal() == SIGKILL)
    throw LostError("this node has ended at once");
}

ParticipantResult ProgramRun::run() {
  try {
    for (auto parameters = join(); parameters; parameters = next_view()) {
      ProgramView view(context_, std::move(*parameters));
      if (!view.run()) continue;
      ends_with_all_ = true;
      send_done(RunStatus::stopped, false);
      break;
    }
  } catch (const LostError& error) {
    if (options_.signal() == SIGKILL) throw;
    // After the last mean, a program that closes has missed only the goodbye of the others.
    if (!program_.closed || !program_.calls->has_finished()) {
      save(error.what());
      throw;
    }
    send_done(RunStatus::stopped, true);
  }
  if (member_.exit) leave();
  if (context_.result.next) return std::move(context_.result);
  if (!program_.mismatch.empty()) {
    save(program_.mismatch);
    throw ConfigError(program_.mismatch);
  }
  save(program_.why_left_out);
  if (!program_.why_left_out.empty()) throw LostError(program_.why_left_out);
  return std::move(context_.result);
}

void ProgramRun::save(const std::string& failure) {
  const SharedModel& model = *program_.model;
  ParticipantResult& result = context_.result;
  const bool are_equal =
      program_.has_mean_of_stop() ||
      (program_.stopped_after && !program_.way->has_own_models() && !model.history.spoiled);
  if (are_equal && failure.empty()) program_.model_at_stop = model.values;
  result.steps = result.progress.step = model.mixes();
  result.wall_seconds = context_.elapsed();
  result.has_last_mean = program_.calls->has_finished();
  // A program that closes signs a stop, too. An algorithm makes its last mean also after a stop.
  const bool has_finished = result.has_last_mean && !program_.inner;
  result.has_own_end = !program_.stopped_after && (has_finished || program_.closers.empty());
  if (result.has_last_mean || are_equal) result.last_mean = program_.last_mean;
  Payload values = program_.way->conclude(result);
  if (const auto* const finish = program_.calls->pending(Kind::finish))
    values = {finish->values, nullptr};
  if (are_equal) values = model.values;
  if (program_.inner) program_.inner->conclude(result);
  // A model file holds float32 or float64. For values of 16 bits, it is only the last resort:
  // all hosts of an open job may leave at once.
  const bool may_be_only_copy = !failure.empty() || (member_.exit_by<Departure>() && role_->slot());
  if (size_of(model.type) == 2 && may_be_only_copy) {
    const Storage wide = allocate(model.dimension() * sizeof(float));
    convert(model.type, values.bytes.data(), model.dimension(), ValueType::float32,
            wide.bytes.data());
    values = wide;
  }
  if (program_.opened && !result.views.empty() && (size_of(model.type) > 2 || may_be_only_copy))
    cluster_.save(values.bytes, result, failure);
  context_.write_last_checkpoint(ends_with_all_);
}

// For a moment, this node still passes on the same news of nodes that leave with it.
void ProgramRun::announce_departure() {
  constexpr Instant kMoment = std::chrono::milliseconds(100);
  const auto lock = cluster_.driver.lock();
  member_.leaves = true;
  member_.publish_wishes();
  for (const Instant begin = cluster_.transport.now(); cluster_.transport.now() < begin + kMoment;)
    cluster_.network.poll(kMoment / 4);
  role_->spread_departure();
}

void ProgramRun::send_done(RunStatus status, bool abandon) {
  const auto lock = cluster_.driver.lock();
  Network& network = cluster_.network;
  program_.closers = member_.view.members;
  std::erase_if(program_.closers, [this](NodeId i) { return !cluster_.state.wishes(i).stop; });
  ParticipantResult& result = context_.result;
  send_done_and_wait(network, options_,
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
  const bool has_own_limit = !config.values.at("local.stall_limit").by_default;
  hang = HangWatch(has_own_limit ? config.local.stall_limit : HangWatch::kDefaultLimit_s);
  if (codes_changes(config.shared)) advice.rule_out_pairwise();
}

// A program that is in another call has made all its neighbor calls before the end.
Wish ProgramState::stop() const {
  const std::uint64_t made = neighbor_calls.count();
  if (!stop_at || (made < stop_calls && !calls->wish() && !says_goodbye)) return std::nullopt;
  return Collective{Kind::stop, 0, std::min(made, stop_calls)}.at(*stop_at);
}

bool ProgramState::runs_algorithm() const { return inner && inner->ends_with_mean(); }

bool ProgramState::needs_view() const {
  const Wish wish = calls->wish();
  return !way->has_own_pace() || (wish && wish->kind != Kind::mix) || stop_at || says_goodbye ||
         neighbor_calls.waits();
}

ParticipantResult run_program(const LiveCluster& cluster, ProgramState& program) {
  ParticipantOptions options = cluster.options;
  options.signal = [&] {
    const int signal = cluster.options.signal();
    if (!program.opened || !program.is_member || signal == 0) return signal;
    return program.handover.screen(signal, cluster.transport.now());
  };
  const LiveCluster screened{options,           cluster.state, cluster.network, cluster.driver,
                             cluster.transport, cluster.pool,  cluster.report,  cluster.save};
  return ProgramRun(screened, program).run();
}

ParticipantResult run_inner_program(const LiveCluster& cluster, const Config& config,
                                    InnerProgram& inner) {
  const bool single = config.shared.precision == Precision::float32;
  ProgramState program;
  program.inner = &inner;
  program.prepare(config, cluster.options.self, single ? ValueType::float32 : ValueType::float64,
                  allocate(0));
  ParticipantResult result = run_program(cluster, program);
  if (Growth* const growth = result.next ? std::get_if<Growth>(&*result.next) : nullptr;
      growth && program.opened) {
    const SharedModel& model = *program.model;
    growth->step = model.mixes();
    growth->progress = program.clock->progress();
    growth->model.assign(model.values.bytes.begin(), model.values.bytes.end());
  }
  return result;
}

}  // namespace starling::embedding
