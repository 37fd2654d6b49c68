#include "node/runtime/process/in_views.h"

#include <spdlog/spdlog.h>

#include <cstdlib>
#include <nlohmann/json.hpp>

#include "consensus/kernels/team.h"
#include "node/config/in_place.h"
#include "node/config/open_job.h"
#include "node/data/doubts.h"
#include "node/data/experiment/common_rows.h"
#include "node/data/experiment/node_rows.h"
#include "node/data/experiment/own_rows.h"
#include "node/data/experiment/trained_model.h"
#include "node/data/loaders/loaders.h"
#include "node/files/earlier_model.h"
#include "node/files/ending.h"
#include "node/files/figures.h"
#include "node/files/result_file.h"
#include "node/network/cluster/network/network.h"
#include "node/runtime/discovery/keys.h"
#include "node/runtime/life/waiting_limits.h"
#include "node/runtime/process/fixed_host.h"
#include "node/runtime/process/node_options.h"
#include "node/runtime/process/open_host.h"
#include "node/runtime/reports/last_sums.h"
#include "node/runtime/reports/node_report.h"
#include "node/studies/experiment/description.h"
#include "topology/text.h"

namespace starling::runtime {

namespace {

constexpr const char* kModelTooLarge =
    "out of memory for the vectors of the algorithm; use more memory, or a model with fewer "
    "parameters (shared.objective.features)";

// The parts of a node in one cluster.
struct Run final : NodeEvents {
  Run(Process& node, Host& way_in, Host::Place given, Experiment& read, const Resumption& found)
      : process(node),
        host(way_in),
        experiment(read),
        place(std::move(given)),
        resumption(found),
        participation(make_options()) {
    board.begin_cluster(process.config, participation.self);
    if (Checkpoints* const disk = participation.checkpoints.get()) {
      if (!disk->held().empty()) board.set_checkpoint(disk->held().back().step, false);
      disk->on_write = [this](std::uint64_t step) { board.set_checkpoint(step, true); };
      disk->on_failure = [this](const std::string& text) { process.warn(text); };
    }
    const Lock lock = driver.lock();
    if (const HostProgram* const program = process.options.program)
      place.sockets.expect_frames_of(program->dimension * sizeof(float));
  }

  ParticipantOptions make_options() {
    const Config& config = process.config;
    const LiveNodeOptions& options = process.options;
    const auto warn = [this](const std::string& text) {
      on_text(is_warning(text) ? Level::warning : Level::info, text);
    };
    ParticipantOptions p = participant_options(config, experiment, place.network.self);
    p.join = place.join;
    p.grown = process.grown;
    p.events = this;
    p.reads_book = options.meet.empty();
    p.awaited = options.awaited;
    p.isolation = options.isolation;
    p.kill_at = options.kill_at;
    if (experiment.outline)
      p.common_rows = common_rows = std::make_shared<CommonRows>(config, experiment, p.self, warn);
    if (experiment.has_own_files)
      p.own_rows = own_rows = std::make_shared<OwnRows>(config, experiment, p.self, place.keys,
                                                        random_instance(), warn);
    if (place.keys) p.mask_secret = make_key_pair().secret_key;
    p.checkpoints = open_checkpoints(resumption, config);
    p.begins_anew = resumption.begins_anew;
    if (const char* const text = std::getenv("STARLING_TEST_CHECKPOINT_MS"))
      p.checkpoint_period = std::chrono::milliseconds(number_in<std::uint32_t>(text).value_or(0));
    return p;
  }

  void on_text(Level level, const std::string& text) override {
    if (level == Level::audit) return process.log->debug("{}", text);
    board.add_event(text);
    process.log->log(level == Level::info ? spdlog::level::info : spdlog::level::warn, "{}", text);
    if (level == Level::long_wait && process.options.program)
      process.options.program->on_long_wait(text);
  }
  void on_state(const char* state) override { board.set_membership(state); }
  void on_waiting() override {
    host.use_view(nullptr);
    board.observe(place.state, network);
    board.begin_waiting();
  }
  void on_switch(const SwitchReport& report) override { board.report(report); }
  void on_graph(bool changes, std::optional<double> gap) override { board.set_graph(changes, gap); }
  void take_record(std::string& text) override {
    process.folder->append_events(std::exchange(text, {}));
  }
  void on_company() override { host.note_company(); }
  bool has_had_company() const override { return host.has_had_company(); }
  EndRequest end_request() override { return process.control->end_request(); }
  std::string switch_command() override { return process.control->take_switch(); }
  std::uint64_t admits() override { return process.larger.digest(); }
  std::vector<NodeId> removes() override { return process.larger.removed(); }

  // This node has joined, so the results of an earlier start give way.
  void take_over_folder(std::uint64_t step) {
    NodeFolder& folder = *process.folder;
    const std::string before = folder.text_in_summary("ending");
    const bool was_over = before == ending::kConverged || before == ending::kAllStepsDone ||
                          before == ending::kTargetMissed || before == ending::kUnconfirmed;
    if (folder.keeps_results()) {
      process.write_config();
      folder.write_samples(experiment.rows[participation.self]);
    }
    folder.continue_at(was_over && !resumption.continues_results() ? 0 : step);
    note_begin(resumption);
  }

  void log_start(const RunParameters& parameters) const {
    spdlog::logger& log = *process.log;
    const std::string& why = parameters.algorithm.reason;
    log.info("running with {} of {} nodes, algorithm {}{}", parameters.matrix.graph.nodes(),
             place.state.listed().size(), parameters.algorithm.kind,
             why.empty() ? "" : " (auto: " + why + ")");
    if (experiment.team) log.info("computing on {}", counted(Team::size(), "thread"));
    if (!parameters.step_doubt.empty()) log.warn("{}", parameters.step_doubt);
    if (const int named = process.config.shared.mixing.steps;
        named > 0 && !parameters.mix.sum && parameters.mix.steps() > named)
      log.warn(named_warning(
          "weak_mixes",
          fmt::format("shared.mixing.steps = {} would be unstable here, so a mix has {}", named,
                      parameters.mix.steps())));
    if (const auto& route = parameters.mix.sum)
      log.info("exact sums: route {}, gossip steps {}", route->name(), route->steps);
    if (process.config.shared.objective.chooses_penalty())
      log.info("before the first step, the nodes compare penalties on exact sums");
    log.debug(
        "running: nodes={} mixing_steps={} contraction={:.4g} step_size={:.6g} smoothness={:.6g} "
        "strong_convexity={:.6g}",
        parameters.matrix.graph.nodes(), parameters.mix.steps(), parameters.mix.contraction,
        parameters.step_size, parameters.constants.smoothness,
        parameters.constants.strong_convexity);
    const WeightNote& note = parameters.matrix.note;
    log.debug("weights={}{}{}", note.rule, note.why.empty() ? "" : ": ", note.why);
  }

  void on_view_start(const ViewStart& start) override {
    const NodeFolder& folder = *process.folder;
    host.use_view(&start.view);
    last_sums.begin_view(start);
    if (!has_begun && !mixes_in_place(process.config)) log_start(start.parameters);
    if (!has_begun) take_over_folder(start.step);
    const bool is_first = !std::exchange(has_begun, true) && !process.grown;
    if (const auto step = is_first ? unfinished_step(folder.path()) : std::nullopt;
        step && start.step == 0 && *step > 0 && !participation.checkpoints)
      process.log->warn(named_warning(
          "unfinished_model",
          fmt::format(
              "the run begins at step 0, although {} is an unfinished model of step {}; it can "
              "serve "
              "as shared.objective.start, and shared.membership.checkpoint_every lets runs resume",
              folder.file("model.safetensors"), *step)));
    if (experiment.ledger) experiment.ledger->begin_at(start.step);
    if (process.options.program)
      process.options.program->on_view_start(start);
    else if (participation.adoption && participation.adoption->has_moved_rows() &&
             !mixes_in_place(process.config))
      folder.write_samples(participation.adoption->rows());
    const Lock lock = driver.lock();
    board.observe(place.state, network);
    board.begin_view(start);
  }

  DropCounts drops() {
    const Lock lock = driver.lock();
    return network.drops();
  }

  Process& process;
  Host& host;
  Experiment& experiment;
  StatusBoard& board = process.control->board();
  Host::Place place;
  const Resumption& resumption;
  bool has_begun = false;
  LastSums last_sums;
  std::shared_ptr<OwnRows> own_rows;
  std::shared_ptr<CommonRows> common_rows;
  const ParticipantOptions participation;
  Network network{place.network, place.state, place.transport, [this] {
                    board.observe(place.state, network);
                    host.at_beats();
                  }};
  const JoinHandshake::Stay stay = JoinHandshake::attach(place.join, network, *network.roster);
  NetworkDriver driver{network, place.transport};
  std::uint64_t last_step = 0;  // of a Participant
};

void close_ledger(PrivacyLedger& ledger, ParticipantResult& result, const NodeFolder& folder,
                  spdlog::logger& log) {
  result.epsilon = ledger.close(result.steps);
  result.epsilon_is_complete = ledger.complete();
  if (!result.epsilon_is_complete)
    log.warn(named_warning(
        "epsilon_unknown",
        fmt::format(
            "epsilon is unknown, and may exceed {:.3g}: this node joined a run without {}, which "
            "counts its earlier gradients",
            *result.epsilon, folder.file("privacy.json"))));
}

// failure: why the run is unfinished; empty: it is not.
template <class Real>
void save_model(std::span<const Real> x, const Run& run, const LocalObjective& local,
                const ParticipantResult& result, const std::string& failure) {
  const Config& config = run.process.config;
  const NodeFolder& folder = *run.process.folder;
  const std::string fresh = folder.file("next-model.safetensors");
  const std::string_view how =
      !failure.empty() && !result.lost ? ending::kFailed : ending_of_node(result, config.shared);
  write_trained_model<Real>(fresh, config, run.experiment, local, x, result.progress,
                            result.views.back().members, how, failure);
  set_aside(folder.file("description.json"));
  write_description(folder, run.experiment.data, run.experiment.study, run.participation.self);
  // A run that converges leaves no checkpoint, and a program saves its model at every departure.
  const bool continues =
      result.views.front().step > 0 &&
      (run.resumption.continues_results() || config.shared.objective.kind == "program");
  if (const auto kept = replace_model(folder.path(), fresh, continues))
    run.process.log->info("the model of an earlier run is now {}", *kept);
}

ParticipantResult run_engine(ViewEngine engine, Run& run, LocalObjective* local,
                             NodeReport& report) {
  const HostProgram* const program = run.process.options.program;
  const auto tell = [&](const ParticipantReport& now) {
    report.update(now);
    run.board.report(now);
    if (program) program->on_report(now);
  };
  const auto save = [&](std::span<const std::byte> x, const ParticipantResult& result,
                        const std::string& failure) {
    const bool has_program = program && program->run;
    const LocalObjective none;
    const LocalObjective& rows = has_program    ? none
                                 : local        ? *local
                                 : run.own_rows ? run.own_rows->local()
                                                : run.common_rows->local();
    const auto write = [&]<class Real>(const Real* values) {
      save_model<Real>({values, x.size() / sizeof(Real)}, run, rows, result, failure);
    };
    try {
      if (run.process.config.shared.precision == Precision::float32)
        write(reinterpret_cast<const float*>(x.data()));
      else
        write(reinterpret_cast<const double*>(x.data()));
    } catch (const RunError& error) {
      if (!has_program) throw;
      run.process.warn(named_warning(
          "write_failed", error.what() + std::string("; only the program has this model")));
    }
  };
  return engine({run.process,
                 {run.participation, run.place.state, run.network, run.driver, run.place.transport,
                  run.place.pool, tell, save},
                 local ? local->objective.get() : nullptr,
                 run.experiment.data,
                 run.last_step});
}

NodeEnd conclude(Process& process, const Experiment& experiment, Run& run, NodeReport& report,
                 ParticipantResult& result) {
  const Config& config = process.config;
  const NodeFolder& folder = *process.folder;
  spdlog::logger& log = *process.log;
  const bool has_launcher =
      process.options.progress_lines;  // it shows warnings and lost nodes itself
  run.host.end(result);
  if (experiment.ledger) close_ledger(*experiment.ledger, result, folder, log);
  if (run.participation.checkpoints && is_finished(result, config.shared.stop))
    folder.try_to([&] {
      note_finish(run.resumption, *run.participation.checkpoints,
                  result.views.back().members.size() < book_of(config).listed().size());
    });
  const std::string status(to_string(result.status));
  const int code = exit_code_of_node(result, config.shared, process.control->end_request());
  if (code == 1) log.error("{}", result.reason);
  if (!result.warning.empty())
    log.log(has_launcher ? spdlog::level::info : spdlog::level::warn, "warning: {}",
            result.warning);
  if (process.larger.digest() != 0)
    log.warn(named_warning(
        "address_book",
        "the run has ended before the cluster grew or shrank, so the later address book had no "
        "part in it"));
  const SampleCount samples = count_samples(config, experiment, run.place.state, result);
  report.finish(result, run.drops(), code, result.reason, samples);
  log.debug("{}: steps={} wall_seconds={:.3f}", status, result.steps, result.wall_seconds);
  if (const Progress::Check& check = result.progress.check; check.sums > 0)
    log.info("the check of the optimum took {} sums, and began at the objective {:.9g}", check.sums,
             check.value_before);
  if (const auto& path = result.progress.path)
    log.info("of {} penalties, l1 = {:.4g} with l2 = {:.4g} has the least held-out loss, {:.6g}",
             path->points.size(), path->best().l1, path->best().l2, path->best().loss);
  if (const auto& test = result.progress.test)
    log.info("on the test rows of all nodes: {}", json_of(*test).dump());
  else if (!config.local.test_data.empty() && code == 0 && !has_launcher)
    log.warn(named_warning(
        "no_effect", "this run adds up no figures of local.test_data; use starling evaluate"));
  const StopSettings& stop = config.shared.stop;
  const double used_s = result.is_out_of_time ? stop.seconds : result.wall_seconds;
  log.log(samples.missing.empty() || has_launcher ? spdlog::level::info : spdlog::level::warn,
          "{}{} (step {}, {:.1f} s); results: {}{}",
          result.has_last_mean && ending_of_node(result, config.shared) == ending::kAllStepsDone
              ? "finished"
              : describe_end(result.status, result.steps, used_s, stop),
          confirms(config.shared) && result.status == RunStatus::stopped ? kNotConfirmed : "",
          result.steps, result.wall_seconds, folder.path(), samples.missing);
  return {code, result.reason, folder.path()};
}

// A host that never gets in leaves its reason in the folder, too. Its caller prints the error.
Host::Place enter(Process& process, Host& host, Experiment& experiment,
                  const Resumption& resumption) try {
  return host.enter(experiment, resumption);
} catch (const std::runtime_error& error) {
  process.log->debug("{}", error.what());
  NodeReport(*process.folder, process.folder_id, NodeReport::Output::none, process.config.shared)
      .finish({}, {}, exit_code(exit_code_of(error)), error.what());
  throw;
}

// Returns the end of the node, or why it goes on in another cluster.
std::variant<NodeEnd, Exit> run_in_cluster(Process& process, Host& host, ViewEngine engine) {
  Config& config = process.config;
  const LiveNodeOptions& options = process.options;
  const HostProgram* const program = options.program;
  std::ostream* const warnings = options.lent ? &options.lent->warnings : nullptr;
  // Of a program, a node cannot tell whether its data are the same. And the host of an open job
  // cannot tell whether the others have finished without it.
  const bool may_use_clock = !program && !warnings && !is_open(config);
  Resumption resumption =
      pin_stored_choices(config, options.out, process.folder_id, host.start_values(),
                         process.grown != nullptr, may_use_clock);
  refuse_file_without_node(config);
  Experiment experiment =
      make_experiment(config, options.id, program ? program->objective : ProgramObjective());
  if (!options.book.removed.empty()) use_book(experiment, config.shared, options.book);
  if (config.shared.privacy.on())
    experiment.ledger =
        std::make_shared<PrivacyLedger>(config.shared, experiment.rows[options.id].size());
  std::unique_ptr<LocalObjective> local;  // null: PooledRows makes it when it has the scaling
  const bool in_place = program && program->run;
  if (!experiment.has_own_files && !experiment.outline && !in_place) {
    local = make_objective(config, experiment, options.id);
    experiment.data.notes.append_range(local->objective->test_rows().notes);
    release_rows(config, experiment);
  }
  const bool owns_process = !program && !warnings;
  if (owns_process) tune_malloc();
  process.begin_log(host.name(), owns_process, warnings, resumption);
  NodeFolder& folder = *process.folder;
  spdlog::logger& log = *process.log;
  for (const std::string& text : config.warnings) log.debug("{}", text);
  arrange_checkpoints(resumption);
  std::string of_checkpoints;  // in one text, because a program reads only the latest warning
  for (const std::string& text : resumption.warnings)
    of_checkpoints += (of_checkpoints.empty() ? "" : "; ") + text;
  if (!of_checkpoints.empty()) process.warn(of_checkpoints);
  if (experiment.ledger) experiment.ledger->open(folder.file("privacy.json"));
  if (!folder.keeps_results()) process.write_config();

  Run run(process, host, enter(process, host, experiment, resumption), experiment, resumption);
  const NodeId id = run.participation.self;
  NodeReport report(folder, id,
                    options.progress_lines                      ? NodeReport::Output::json
                    : owns_process && NodeReport::on_terminal() ? NodeReport::Output::terminal
                                                                : NodeReport::Output::none,
                    config.shared);
  if (!folder.keeps_results()) folder.write_samples(experiment.rows[id]);
  const std::string &note = run.place.sockets.listen_note(),
                    &bound = run.place.sockets.bound_endpoint();
  log.info("{}{}, samples={}, {}", bound.empty() ? "only dialing" : "listening on " + bound,
           note.empty() ? "" : " (" + note + ")", experiment.samples[id], run.place.description);
  if (!experiment.data.description.empty()) log.info("{}", experiment.data.description);
  for (const std::string& text : experiment.data.notes)
    log.log(is_warning(text) ? spdlog::level::warn : spdlog::level::info, "{}", text);
  const Regularly watching([&] { host.watch(run.network); });

  try {
    ParticipantResult result = run_engine(engine, run, local.get(), report);
    if (result.next) return std::move(*result.next);
    const NodeEnd end = conclude(process, experiment, run, report, result);
    run.last_sums.write(process, experiment, run.participation, local.get(), result);
    return end;
  } catch (const std::exception& error) {
    const ExitCode kind = exit_code_of(error);
    const EndRequest request = process.control->end_request();
    const int code = kind == ExitCode::lost && request != EndRequest::none ? exit_code(request)
                                                                           : exit_code(kind);
    const std::string why =
        dynamic_cast<const std::bad_alloc*>(&error) ? kModelTooLarge : error.what();
    log.error("{}", why);
    if (const Lock lock = run.driver.lock(); request != EndRequest::abort)
      leave_failed(run.network, run.participation, run.last_step, code, reason_of(error));
    report.finish(ParticipantResult{}, run.drops(), code, why);
    return NodeEnd{code, why};
  }
}

NodeEnd run_in_open_job(Process& process, ViewEngine engine) {
  for (OpenHost host(process);;) {
    const auto outcome = run_in_cluster(process, host, engine);
    if (const auto* const end = std::get_if<NodeEnd>(&outcome)) return *end;
    process.log->info("this host leaves its part of the job");
  }
}

NodeEnd run_in_fixed_clusters(Process& process, ViewEngine engine) {
  for (;;) {
    auto outcome = run_in_cluster(process, *std::make_unique<FixedHost>(process), engine);
    if (const auto* const end = std::get_if<NodeEnd>(&outcome)) return *end;
    follow_later_book(process, std::get<Growth>(std::get<Exit>(std::move(outcome))));
  }
}

}  // namespace

NodeEnd run_in_views(Process& process, ViewEngine engine) {
  return is_open(process.config) ? run_in_open_job(process, engine)
                                 : run_in_fixed_clusters(process, engine);
}

}  // namespace starling::runtime
