#include "node/participant/live_node.h"

#include <spdlog/sinks/ostream_sink.h>
#include <spdlog/spdlog.h>

#include <cstdlib>
#include <limits>
#include <random>

#include "node/cli/error.h"
#include "node/config/address_book.h"
#include "node/config/open_job.h"
#include "node/discovery/host_addresses.h"
#include "node/discovery/keys.h"
#include "node/discovery/meeting_folder.h"
#include "node/experiment/cpu_affinity.h"
#include "node/experiment/description.h"
#include "node/experiment/faulty_terms.h"
#include "node/experiment/trained_model.h"
#include "node/files/checkpoints.h"
#include "node/files/earlier_model.h"
#include "node/files/file.h"
#include "node/files/program_snapshot.h"
#include "node/files/run_folder.h"
#include "node/participant/address_watch.h"
#include "node/participant/lent_links.h"
#include "node/participant/newcomers.h"
#include "node/participant/node_control.h"
#include "node/participant/node_log.h"
#include "node/participant/node_report.h"
#include "node/participant/open_host.h"
#include "node/participant/participant.h"
#include "node/participant/resumption.h"

namespace starling::participant {

namespace {

// NetworkOptions::instance.
std::string random_instance() {
  std::random_device device;
  char text[33];
  std::snprintf(text, sizeof text, "%08x%08x%08x%08x", device(), device(), device(), device());
  return text;
}

NetworkOptions completed(NetworkOptions network, const LiveNodeOptions& options,
                         const std::optional<KeyBook>& keys, OpenHost* open,
                         const LentLinks* lent) {
  if (lent) {
    constexpr std::size_t kFewSites = 6;
    network.spares_edges = network.endpoints.size() > kFewSites;
    network.dial_only.clear();
    for (std::size_t i = 0; i < network.endpoints.size(); ++i)
      network.endpoints[i] = std::to_string(i);
  }
  if (open) {  // the door has compared the configurations
    network.shared.clear();
    network.job = open->join().entry().job;
    network.sorted_addresses = order_for_this_host();
    return network;
  }
  if (options.program) network.shared[std::string(kStartValue)] = options.program->start;
  if (options.program && options.program->run)
    network.shared["the number of values of x"] = options.program->values;
  network.keys = keys;
  network.keys_arrive_late = !options.meet.empty();
  network.dial_only.insert(options.book.removed.begin(), options.book.removed.end());
  if (options.book.number > 0) network.shared[kBookNumber] = std::to_string(options.book.number);
  if (const char* const secret = std::getenv("STARLING_SECRET")) network.secret = secret;
  return network;
}

// What a process keeps when its cluster grows.
struct Lasting {
  LargerCluster larger;
  std::shared_ptr<const Growth> grown;
  std::optional<NodeFolder> folder;
  std::shared_ptr<spdlog::logger> log;
  std::uint32_t folder_id = 0;
  std::unique_ptr<OpenHost> open;  // null: the ids are fixed
  const LentLinks* lent = nullptr;
};

// Where the address book lets this node listen; empty: it does not.
std::string booked_address(const Config& config, const LiveNodeOptions& options,
                           const Lasting& lasting) {
  const bool has_book = options.meet.empty() && !lasting.open && !lasting.lent;
  return has_book ? listen_address(config, options.id) : "";
}

void copy_warnings(spdlog::logger& log, std::ostream& stream) {
  auto& sink = log.sinks().emplace_back(std::make_shared<spdlog::sinks::ostream_sink_mt>(stream));
  sink->set_level(spdlog::level::warn);
  sink->set_pattern("%v");
}

// Waits for a slot in an open job.
NodeId take_slot(const Config& config, const LiveNodeOptions& options, const Resumption& resumption,
                 Lasting& lasting) try {
  const HostProgram* const program = options.program;
  spdlog::logger& log = *lasting.log;
  if (!lasting.open) {
    JoinHandshake::Options door;
    door.instance = random_instance();
    door.origin = origin_of(*lasting.folder);
    door.keeps_model = program != nullptr;
    if (program) door.shared["the number of values of x"] = program->values;
    door.warn = [&log, program](const std::string& text) {
      log.warn("{}", text);
      ParticipantReport report;
      report.long_wait = text;
      if (program) program->on_report(report);
    };
    lasting.open = std::make_unique<OpenHost>(config, std::move(door));
  }
  std::optional<std::uint64_t> progress;
  if (const auto disk = open_checkpoints(resumption, config); disk && !disk->held().empty())
    progress = progress_in(disk->read(disk->held().back()), 1);
  const Entry& entry = lasting.open->join().enter(progress, [&] {
    if (options.signal() != 0) throw LostError("stopped by a signal or command before the start");
  });
  log.info("this host {} as node {}", entry.founds ? "begins an open job" : "joins", entry.slot);
  return entry.slot;
} catch (const std::runtime_error& error) {
  lasting.log->debug("{}", error.what());
  throw;
}

struct Run {  // the parts of a running node
  Run(const Config& config, Experiment& experiment, const LiveNodeOptions& options,
      const NodeFolder& folder, spdlog::logger& log, const Resumption& resumption,
      const std::optional<KeyBook>& keys, const std::optional<KeyBook>& signers,
      const Lasting& lasting)
      : control(config, options.id, folder.path(), options.signal, log),
        open(lasting.open.get()),
        pool(open ? open->pool() : own_pool),
        state(open ? ClusterState::of_open_job(options.id, open->join().entry().slots)
                   : ClusterState(experiment.graph, experiment.removed)),
        sockets(open ? open->transport()
                     : own_sockets.emplace(options.meet.empty()
                                               ? booked_address(config, options, lasting)
                                           : config.local.bind.empty() ? any_address()
                                                                       : config.local.bind,
                                           zmq_options(config, keys))),
        transport(lasting.lent ? lasting.lent->transport
                  : open       ? static_cast<Transport&>(open->join())
                               : sockets),
        own_address(booked_address(config, options, lasting), sockets, log),
        network(completed(network_options(config, options.id, random_instance()), options, signers,
                          open, lasting.lent),
                state, transport),
        stay(open ? open->join().attach(state, network) : nullptr),
        driver(network, transport),
        has_resumed(resumption.resumes) {
    ParticipantOptions& p = participation = participant_options(config, experiment, options.id);
    p.grown = lasting.grown;
    p.join = stay.get();
    p.admits = [&lasting] { return lasting.larger.digest(); };
    p.removes = [&lasting] { return lasting.larger.removed(); };
    p.reads_book = options.meet.empty();
    p.awaited = options.awaited;
    p.isolation = options.isolation;
    p.kill_at = options.kill_at;
    if (!config.local.data.empty())
      own_rows = p.own_rows =
          std::make_shared<OwnRows>(config, experiment, options.id, keys, random_instance(),
                                    [&log](const std::string& text) { log.warn("{}", text); });
    p.log = [&log](const std::string& text) { log.info("{}", text); };
    p.warn = [&log](const std::string& text) { log.warn("{}", text); };
    p.audit = [&log](const std::string& text) { log.debug("{}", text); };
    if (p.adoption)
      p.on_view_start = [&folder, adoption = p.adoption](const ViewStart&) {
        folder.write_samples(adoption->rows());
      };
    if (options.program) p.on_view_start = options.program->on_view_start;
    if (options.program) {
      const auto lock = driver.lock();
      sockets.expect_frames_of(options.program->dimension * sizeof(float));
    }
    p.checkpoints = open_checkpoints(resumption, config);
    if (experiment.ledger)
      p.on_view_start = [then = p.on_view_start,
                         ledger = experiment.ledger](const ViewStart& start) {
        ledger->begin_at(start.step);
        then(start);
      };
    p.on_view_start = [then = p.on_view_start, &folder, &log,
                       is_first = !p.grown](const ViewStart& start) mutable {
      if (const auto step =
              std::exchange(is_first, false) ? unfinished_step(folder.path()) : std::nullopt;
          step && start.step == 0 && *step > 0)
        log.warn(
            "the run begins at step 0, although {} is an unfinished model of step {}; it can serve "
            "as shared.objective.start, and shared.membership.checkpoint_every lets runs resume",
            folder.file("model.safetensors"), *step);
      then(start);
    };
    if (keys) p.mask_secret = make_key_pair().secret_key;
    control.attach(p, state, network, driver, [this] { own_address.follow(); });
    p.store_events = [&folder](std::string_view events) { folder.append_events(events); };
    participant.emplace(p, state, network, driver, transport, pool);
  }

  DropCounts drops() {
    const auto lock = driver.lock();
    return network.drops();
  }

  NodeControl control;
  OpenHost* const open;  // it has the pool and the sockets of an open job
  Pool own_pool;         // must outlive the transport, because frames refer to its buffers
  std::optional<ZmqTransport> own_sockets;
  Pool& pool;
  ClusterState state;
  ZmqTransport& sockets;
  Transport& transport;
  OwnAddress own_address;
  Network network;
  JoinHandshake::Stay stay;
  NetworkDriver driver;
  const bool has_resumed;
  std::shared_ptr<OwnRows> own_rows;  // null: all nodes read the same data
  ParticipantOptions participation;
  std::optional<Participant> participant;
};

void close_ledger(PrivacyLedger& ledger, ParticipantResult& result, const NodeFolder& folder,
                  spdlog::logger& log) {
  result.epsilon = ledger.close(result.steps);
  result.epsilon_is_complete = ledger.complete();
  if (!result.epsilon_is_complete)
    log.warn(
        "epsilon is unknown, and may exceed {:.3g}: this node joined a run without {}, which "
        "counts its earlier gradients",
        *result.epsilon, folder.file("privacy.json"));
}

// failure: why the run is unfinished; nothing: it is not.
template <class Real>
void save_model(std::span<const Real> x, const Config& config, const Experiment& experiment,
                const LocalObjective& local, const ParticipantResult& result,
                const std::optional<std::string>& failure, bool has_resumed, NodeId id,
                const NodeFolder& folder, spdlog::logger& log) {
  const std::string fresh = folder.file("next-model.safetensors");
  write_trained_model<Real>(fresh, config, experiment, local, x, result.progress,
                            result.views.back().members, failure.value_or(""));
  write_description(folder, experiment.data, experiment.study, id);
  // A run that converges leaves no checkpoint, and a program saves its model at every departure.
  const bool continues =
      result.views.front().step > 0 && (has_resumed || config.shared.objective.kind == "program");
  if (const auto kept = replace_model(folder.path(), fresh, continues))
    log.log(failure || result.status != RunStatus::converged ? spdlog::level::warn
                                                             : spdlog::level::info,
            "the model of an earlier run is now {}", *kept);
}

template <class Real>
ParticipantResult run_participant(const Config& config, const Experiment& experiment, Run& run,
                                  LocalObjective* local, NodeFolder& folder, NodeReport& report,
                                  const HostProgram* program, spdlog::logger& log) {
  const RunParameters parameters = run.participant->join(local ? local->objective.get() : nullptr);
  const Settings& settings = config.shared;
  const std::string& why = parameters.algorithm.reason;
  log.info("running with {} of {} nodes, algorithm {}{}", parameters.matrix.graph.nodes(),
           run.state.listed().size(), parameters.algorithm.kind,
           why.empty() ? "" : " (auto: " + why + ")");
  if (!parameters.step_doubt.empty()) log.warn("{}", parameters.step_doubt);
  if (const auto& route = parameters.mix.sum)
    log.info("exact sums: route {}, gossip steps {}", route->name(), route->steps);
  log.debug(
      "running: nodes={} mixing_steps={} contraction={:.4g} step_size={:.6g} smoothness={:.6g} "
      "strong_convexity={:.6g}",
      parameters.matrix.graph.nodes(), parameters.mix.steps(), parameters.mix.contraction,
      parameters.step_size, parameters.constants.smoothness, parameters.constants.strong_convexity);
  const WeightNote& note = parameters.matrix.note;
  log.debug("weights={}{}{}", note.rule, note.why.empty() ? "" : ": ", note.why);
  std::size_t num_logged = 0;
  bool estimate_logged = false;
  const auto log_mixing = [&](std::span<const Mismatch> mismatches,
                              const SpectrumEstimate* estimate) {
    if (estimate && !std::exchange(estimate_logged, true))
      log.info(
          "spectrum estimated by gossip: lambda_2={:.6g} lambda_n={:.6g} after {} gossip steps",
          estimate->lambda_2, estimate->lambda_n, estimate->gossip_steps);
    for (; num_logged < mismatches.size(); ++num_logged)
      log.warn("step {}: {}", mismatches[num_logged].step, mismatches[num_logged].what);
  };
  // Only the program knows the objective of its own steps.
  const bool knows_no_value = settings.objective.kind == "program";
  constexpr double kUnknown = std::numeric_limits<double>::quiet_NaN();
  ParticipantResult result = run.participant->run<Real>(
      parameters,
      [&](ParticipantReport now) {
        if (knows_no_value) now.progress.objective = kUnknown;
        log_mixing(now.mismatches, now.estimate);
        report.update(now);
        run.control.report(now);
        if (program) program->on_report(now);
      },
      [&](Context<Real>& context, const ParticipantResult& now) {
        const auto& x = context.state("x");
        if (program && !now.lost)
          program->on_end(
              std::as_bytes(std::span<const Real>(x.data(), static_cast<std::size_t>(x.size()))),
              now);
        const bool unfinished = now.lost || now.status == RunStatus::failed;
        save_model<Real>({x.data(), static_cast<std::size_t>(x.size())}, config, experiment,
                         local ? *local : run.own_rows->local(), now,
                         unfinished ? std::optional(now.reason) : std::nullopt, run.has_resumed,
                         run.participation.self, folder, log);
        if (now.lost)
          return log.info("the last model, of step {}, is in {}", now.steps,
                          folder.file("model.safetensors"));
        write_contraction(folder.file("contraction.safetensors"), context.recorder().records());
        folder.append_events(now.events);
      });
  result.warning = with_column_names(result.warning, experiment.data, result.progress);
  if (knows_no_value) result.progress.objective = kUnknown;
  const auto& mixing = result.mixing;
  log_mixing(mixing.mismatches, mixing.estimate ? &*mixing.estimate : nullptr);
  return result;
}

// Runs a program, or a built-in algorithm by pairwise gossip.
ParticipantResult run_in_place(const Config& config, const Experiment& experiment, Run& run,
                               LocalObjective* local, NodeFolder& folder, NodeReport& report,
                               const LiveNodeOptions& options, spdlog::logger& log) {
  const HostProgram* const program = options.program;
  const auto tell = [&](const ParticipantReport& now) {
    report.update(now);
    run.control.report(now);
    if (program) program->on_report(now);
  };
  const auto save = [&](std::span<const std::byte> x, const ParticipantResult& result,
                        const std::string& failure) {
    const LocalObjective none;
    const LocalObjective& rows = program ? none : local ? *local : run.own_rows->local();
    const auto write = [&]<class Real>(const Real* values) {
      save_model<Real>({values, x.size() / sizeof(Real)}, config, experiment, rows, result,
                       failure.empty() ? std::nullopt : std::optional(failure), run.has_resumed,
                       run.participation.self, folder, log);
    };
    if (config.shared.precision == Precision::float32)
      write(reinterpret_cast<const float*>(x.data()));
    else
      write(reinterpret_cast<const double*>(x.data()));
  };
  const LiveCluster cluster{run.participation, run.state, run.network, run.driver,
                            run.transport,     run.pool,  tell,        save};
  return program ? program->run(cluster)
                 : options.run_pairwise(cluster, config, local ? local->objective.get() : nullptr);
}

// Errors    Growth, Move
NodeEnd run_in_cluster(Config& config, LiveNodeOptions options, Lasting& lasting) {
  const HostProgram* const program = options.program;
  pin_to_cpus(config.local.cpus);
  const bool open = is_open(config);
  if (!lasting.folder)
    lasting.folder_id = open ? take_free_folder(options.out, lasting.folder) : options.id;
  const Resumption resumption =
      pin_stored_choices(config, options.out, lasting.folder_id,
                         program && !open ? program->start : "", lasting.grown != nullptr);
  Experiment experiment =
      make_experiment(config, options.id, program ? program->objective : ProgramObjective());
  if (!options.book.removed.empty()) use_book(experiment, config.shared, options.book);
  if (config.shared.privacy.on())
    experiment.ledger =
        std::make_shared<PrivacyLedger>(config.shared, experiment.rows[options.id].size());
  std::unique_ptr<LocalObjective> local;  // null: OwnRows makes it when all nodes agree on the data
  const bool in_place = program && program->run;
  if (config.local.data.empty() && !in_place) {
    local = make_objective(config, experiment, options.id);
    release_rows(config, experiment);
  }
  const bool owns_process = !program && !lasting.lent;
  if (owns_process) tune_malloc();
  NodeFolder& folder =
      lasting.folder ? *lasting.folder : lasting.folder.emplace(options.out, options.id);
  const bool on_terminal = owns_process && !options.progress_lines && NodeReport::on_terminal();
  auto& log = lasting.log;
  const std::string name = open ? "starling" : "node " + std::to_string(options.id);
  if (!log) log = make_log(folder, name, on_terminal, owns_process);
  if (lasting.lent) copy_warnings(*log, lasting.lent->warnings);
  for (const std::string& text : config.warnings) log->debug("{}", text);
  for (const std::string& text : resumption.warnings) log->warn("{}", text);
  if (experiment.ledger) experiment.ledger->open(folder.file("privacy.json"));
  if (open) move_to_slot(experiment, options.id = take_slot(config, options, resumption, lasting));
  NodeReport report(folder, options.id,
                    options.progress_lines ? NodeReport::Output::json
                    : on_terminal          ? NodeReport::Output::terminal
                                           : NodeReport::Output::none,
                    config.shared);
  folder.write_samples(experiment.rows[options.id]);
  write_file_atomically(folder.file("config.toml"), print_config(config));
  std::optional<MeetingFolder> meeting;
  if (!options.meet.empty())
    meeting.emplace(options.meet, options.id, experiment.nodes(), config.shared.security != "none",
                    in_place ? std::optional(options.book) : std::nullopt);
  Newcomers newcomers(options.meet, options.id, options.book);
  const auto keys = lasting.lent ? lasting.lent->keys
                    : meeting    ? meeting->keys({})
                                 : key_book(config, options.id);
  Run run(config, experiment, options, folder, *log, resumption, keys,
          meeting ? meeting->signers() : keys, lasting);
  if (options.id_source != "--id" && !open)
    log->info("node {}, from {}", options.id, options.id_source);
  const std::string& note = run.sockets.listen_note();
  const std::string& bound = run.sockets.bound_endpoint();
  log->info("{}{}, samples={}, {}", bound.empty() ? "only dialing" : "listening on " + bound,
            note.empty() ? "" : " (" + note + ")", experiment.samples[options.id],
            meeting        ? "meeting in " + options.meet
            : lasting.lent ? "over the links of this site"
            : open         ? "keys: those of the token"
                           : describe_keys(config, options.id));
  if (!experiment.data.description.empty()) log->info("{}", experiment.data.description);
  for (const std::string& text : experiment.data.notes) log->warn("{}", text);
  if (meeting) meeting->publish(run.sockets.bound_endpoint());
  if (meeting && in_place) {
    auto& on_view_start = run.participation.on_view_start;
    on_view_start = [&meeting, &newcomers, then = on_view_start](const ViewStart& start) {
      meeting->require_open_job(start.view.members);
      if (start.view.id != 0) newcomers.set_view(start.view.members);
      then(start);
    };
    run.participation.on_waiting = [&newcomers, then = run.participation.on_waiting] {
      newcomers.set_view({});
      then();
    };
  }
  const auto read_addresses = [&] {
    if (options.reload_requested() && !open)
      take_address_book(run.network, config, options.reload(), options.id, lasting.larger,
                        run.own_address, *log);
  };
  const Regularly watching([&] {
    try {
      meeting ? meet(run.network, *meeting, config, *log) : read_addresses();
      if (meeting && in_place) newcomers.poll(config, lasting.larger);
    } catch (const std::exception& error) {
      log->warn("the address book stays as it was: {}", error.what());
    }
  });

  try {
    ParticipantResult result =
        in_place || config.shared.synchrony.pairwise()
            ? run_in_place(config, experiment, run, local.get(), folder, report, options, *log)
        : config.shared.precision == Precision::float32
            ? run_participant<float>(config, experiment, run, local.get(), folder, report, program,
                                     *log)
            : run_participant<double>(config, experiment, run, local.get(), folder, report, program,
                                      *log);
    if (meeting && in_place && result.status == RunStatus::stopped && result.has_last_mean)
      meeting->note_end(result.views.back().members);
    if (experiment.ledger) close_ledger(*experiment.ledger, result, folder, *log);
    const std::string status(to_string(result.status));
    const int code = exit_code(exit_code_of_status(status));
    if (code == 1) log->error("{}", result.reason);
    if (!result.warning.empty())  // a launcher shows it once, in its table
      log->log(options.progress_lines ? spdlog::level::info : spdlog::level::warn, "warning: {}",
               result.warning);
    if (lasting.larger.digest() != 0)
      log->warn(
          "the run has ended before the cluster grew or shrank, so the later address book had no "
          "part in it");
    const SampleCount samples = count_samples(config, experiment, run.state, result);
    report.finish(result, run.drops(), code, result.reason, samples);
    log->debug("{}: steps={} wall_seconds={:.3f}", status, result.steps, result.wall_seconds);
    // A launcher that reads the progress lines reports lost nodes itself.
    const bool warns = !samples.missing.empty() && !options.progress_lines;
    const StopSettings& stop = config.shared.stop;
    const double used_s = result.is_out_of_time ? stop.seconds : result.wall_seconds;
    log->log(warns ? spdlog::level::warn : spdlog::level::info,
             "{} (step {}, {:.1f} s); results: {}{}",
             result.has_last_mean && result.status == RunStatus::stopped
                 ? "finished"
                 : describe_end(result.status, result.steps, used_s, stop),
             result.steps, result.wall_seconds, folder.path(), samples.missing);
    return {code, result.reason, folder.path()};
  } catch (const std::exception& error) {
    const ExitCode kind = exit_code_of(error);
    const int signal = run.control.signal();
    const int code =
        kind == ExitCode::lost && signal != 0 ? signal_exit_code(signal) : exit_code(kind);
    log->error("{}", error.what());
    if (options.signal() != SIGKILL) run.participant->leave_failed(code, reason_of(error));
    try {
      report.finish(ParticipantResult{}, run.drops(), code, error.what());
    } catch (const RunError& second) {
      log->error("{}", second.what());
    }
    return {code, error.what()};
  }
}

// Only the members of the last view found the next cluster. Any other node joins it like a new one.
void follow_meeting(Config& config, LiveNodeOptions& options, Growth& growth,
                    spdlog::logger& log) try {
  const std::uint32_t next = options.book.number + 1;
  const MeetingBook following = book_after(options.meet, options.book).value_or(options.book);
  if (std::ranges::binary_search(following.removed, options.id))
    log.warn("the cluster has grown without this node, which asks to join again");
  options.book = await_book(config, options.meet, options.id, following, options.signal);
  growth.has_model &= options.book.number == next;
  config = with_nodes(config, options.book.ids);
} catch (const std::exception& error) {
  log.error("{}", error.what());
  throw;
}

}  // namespace

NodeEnd run_live_node(Config config, const LiveNodeOptions& options, const LentLinks& lent) {
  Lasting lasting;
  lasting.lent = &lent;
  return run_in_cluster(config, options, lasting);
}

NodeEnd run_live_node(Config config, const LiveNodeOptions& given) {
  LiveNodeOptions options = given;
  for (Lasting lasting;;) {
    try {
      return run_in_cluster(config, options, lasting);
    } catch (const Move&) {
      lasting.log->info("this host leaves its part of the job");
    } catch (Growth& growth) {
      const Book before = book_of(std::exchange(config, lasting.larger.config()));
      lasting.larger.withdraw();
      if (!options.meet.empty()) follow_meeting(config, options, growth, *lasting.log);
      const Book now = options.meet.empty() ? book_of(config) : options.book;
      lasting.log->info("at step {}, the cluster {} to {} nodes", growth.step,
                        now.ids > before.ids || !options.meet.empty() ? "grows" : "shrinks",
                        now.listed().size());
      lasting.grown =
          growth.has_model ? std::make_shared<const Growth>(std::move(growth)) : nullptr;
    }
  }
}

}  // namespace starling::participant
