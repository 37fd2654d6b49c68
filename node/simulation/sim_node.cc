#include "node/simulation/sim_node.h"
#include "node/data/experiment/adoption.h"
#include "node/data/experiment/node_rows.h"

#include "node/cli/error.h"
#include "node/config/in_place.h"
#include "node/engines/algorithm/participant.h"
#include "node/engines/embedding/pairwise_algorithm.h"
#include "node/engines/embedding/views/program_checkpoints.h"
#include "node/engines/embedding/views/program_run.h"
#include "node/runtime/process/live_node.h"
#include "node/runtime/process/node_options.h"
#include "node/simulation/probe_program.h"

namespace starling::simulation {

SimNode::SimNode(Options options, const Config& config, const Experiment& experiment,
                 Objective* objective, EventQueue& events, SimNetwork& network,
                 FrameCounter& frame_counter)
    : options_(std::move(options)),
      config_(config),
      experiment_(experiment),
      objective_(objective),
      events_(events),
      network_(network),
      frame_counter_(frame_counter),
      fiber_([this] { live(); }),
      transport_(options_.transport, events, network, [this] { fiber_.resume(); }) {}

void SimNode::kill(bool silent) {
  silent_ = silent;
  transport_.kill();
}

void SimNode::ask(EndRequest request) {
  request_ = request;
  if (request == EndRequest::leave && !ending_.signaled_s) {
    ending_.signaled_s = seconds_since_start();
    ending_.signaled_step = step_;
  }
  transport_.wake();
}

void SimNode::live() {
  ending_.node = options_.self;
  ending_.start = options_.start;
  ending_.configured = experiment_.nodes();
  frame_counter_.starts(options_.self);
  try {
    moved_at_ = events_.now();
    NetworkOptions network_setup = network_options(config_, options_.self, options_.instance);
    ParticipantOptions participant_setup = options_with_rows();
    // Not secret, so that a seed repeats its frames. Masks that do not cancel fail the run.
    participant_setup.mask_secret = proof_of(options_.instance, std::to_string(options_.self));
    customize(network_setup, participant_setup);
    note_start(participant_setup);
    participant_setup.events = this;
    const std::shared_ptr<const MovingRows> adoption = participant_setup.adoption;
    const auto relative_rows = [&] {
      if (!adoption) return 1.0;
      const double rows =
          static_cast<double>(adoption->rows().size()) / experiment_.samples[options_.self];
      ending_.most_relative_rows = std::max(ending_.most_relative_rows, rows);
      return rows;
    };
    ClusterState cluster_state(experiment_.graph, experiment_.removed);
    Network network(std::move(network_setup), cluster_state, transport_);
    RandomStream work(options_.seed, Purpose::simulation, 1 + options_.self,
                      0x20000 + options_.start);
    const auto time_of_other_work = [&] {
      return std::chrono::duration_cast<Instant>(
          std::chrono::duration<double>(options_.speeds.other_work_s * work.uniform()));
    };
    NetworkDriver driver(
        network, transport_,
        std::make_unique<VirtualGradients>(
            transport_,
            GradientTimes(options_.speeds, options_.self,
                          RandomStream(options_.seed, Purpose::simulation, 1 + options_.self,
                                       0x10000 + options_.start)),
            relative_rows),
        time_of_other_work);
    if (participant_setup.checkpoints)
      participant_setup.checkpoints->on_write = [&](std::uint64_t) {
        // As the thread of the driver does in a process.
        while (events_.now() < disk_hangs_until_) network.poll(std::chrono::milliseconds(100));
      };
    const auto report = [this](const ParticipantReport& now) { note(now); };
    const LiveCluster cluster{participant_setup, cluster_state, network, driver,
                              transport_,        pool_,         report,  {}};
    std::uint64_t step = 0;
    try {
      if (mixes_in_place(config_))
        mix_in_place(cluster);
      else if (config_.shared.precision == Precision::float32)
        take_part<float>(cluster, step);
      else
        take_part<double>(cluster, step);
      conclude();
    } catch (const std::exception& error) {
      ending_.code = exit_code(exit_code_of(error));
      ending_.reason = error.what();
      leave_failed(network, participant_setup, step, ending_.code, reason_of(error));
    }
    ending_.drops = network.drops();
    if (adoption) ending_.rows = adoption->rows();
  } catch (const NodeKilled&) {
    ending_.code = SimEnding::kKilled;
  }
  ending_.at_s = seconds_since_start();
  network_.detach(options_.self, silent_);
  if (ending_.code == SimEnding::kGrown) on_growth();
}

// A node that would hold only its own rows reads them, and gets their scaling as a process does.
ParticipantOptions SimNode::options_with_rows() {
  const NodeId self = options_.self;
  if (reading_of_a_node(config_) == Reading::whole)
    return participant_options(config_, experiment_, self);
  struct Site {
    Experiment experiment;
    std::optional<OwnRows> own;
    std::optional<CommonRows> common;
  };
  const auto site = std::make_shared<Site>();
  Experiment& read = site->experiment = make_experiment(config_, self);
  read.simulated = true;
  if (read.outline) {
    ParticipantOptions setup = participant_options(config_, read, self);
    setup.common_rows = common_rows_ = {site, &site->common.emplace(config_, read, self)};
    setup.schedule = experiment_.schedule;
    return setup;
  }
  ParticipantOptions setup = participant_options(config_, experiment_, self);
  if (setup.adoption) setup.adoption = std::make_shared<Adoption>(config_, read, self);
  setup.own_rows =
      own_rows_ = {site, &site->own.emplace(config_, read, self, std::nullopt, options_.instance)};
  return setup;
}

double SimNode::seconds_since_start() const {
  return std::chrono::duration<double>(events_.now() - EventQueue::kStart).count();
}

void SimNode::note_start(const ParticipantOptions& setup) {
  ending_.has_later_book = options_.has_later_book;
  ending_.brings_model = setup.grown != nullptr;
  ending_.started_s = seconds_since_start();
  if (!setup.checkpoints || setup.checkpoints->held().empty()) return;
  const std::vector<HeldSnapshot>& held = setup.checkpoints->held();
  ending_.disk.step = held.back().step;
  if (gossips_pairwise(config_))
    ending_.disk.progress = progress_in(setup.checkpoints->read(held.back()), experiment_.nodes());
  if (const HeldSnapshot& before = held[held.size() - std::min<std::size_t>(held.size(), 2)];
      before.view == held.back().view && before.view != kModelOnly)
    ending_.disk.interval = held.back().step - before.step;
}

void SimNode::on_text(Level level, const std::string& text) {
  constexpr std::string_view kPause = " stays out for ";
  const double now_s = ending_.logged_s.emplace_back(seconds_since_start());
  if (level == Level::audit) return;
  ending_.log += "at " + std::to_string(now_s) + " " + text + "\n";
  if (const std::size_t at = text.find(kPause); at != std::string::npos)
    ending_.keeps_out_until_s =
        std::max(ending_.keeps_out_until_s, now_s + std::stod(text.substr(at + kPause.size())));
}

void SimNode::on_view_start(const ViewStart& view) {
  in_view_ = view.view.id != 0;
  if (in_view_) frame_counter_.begins(options_.self, view.view.id);
  ending_.views.push_back({view.view.id,
                           view.view.members,
                           view.view.paces,
                           view.step,
                           std::make_shared<const RunParameters>(view.parameters),
                           std::make_shared<const Settings>(view.settings),
                           {view.model.begin(), view.model.end()},
                           view.resumed ? std::optional(*view.resumed) : std::nullopt,
                           seconds_since_start()});
  ending_.views.back().progress = view.progress;
  if (!own_rows_) return;
  if (!moves_rows(config_.shared))  // else the scaling is that of all rows, whoever is present
    ending_.views.back().own_objective = {own_rows_, &own_rows_->objective()};
  ending_.views.back().scaling = own_rows_->scaling();
}

template <class Real>
void SimNode::take_part(const LiveCluster& cluster, std::uint64_t& step) {
  const auto deliver = [this](Context<Real>& context, const ParticipantResult& result) {
    if (result.progress.check.sums > 0) ending_.sent_s = seconds_since_start();
    const auto& x = context.state("x");
    const auto bytes =
        std::as_bytes(std::span<const Real>(x.data(), static_cast<std::size_t>(x.size())));
    ending_.model.assign(bytes.begin(), bytes.end());
    if (config_.shared.synchrony.parcels())
      for (const auto& [name, value] : context.states())
        ending_.states[name].assign(value.data(), value.data() + value.size());
    ending_.mixes = std::move(context.recorder().records());
  };
  Objective* const own = own_rows_ || common_rows_ ? nullptr : objective_;
  ending_.result = Participant<Real>(cluster, own, step, deliver).run();
}

void SimNode::mix_in_place(LiveCluster cluster) {
  cluster.save = [this](std::span<const std::byte> x, const ParticipantResult&, const auto&) {
    ending_.model.assign(x.begin(), x.end());
  };
  if (objective_) {
    Objective* const own = own_rows_ || common_rows_ ? nullptr : objective_;
    ending_.result = run_pairwise_algorithm(cluster, config_, own);
    return;
  }
  const RandomStream draw(options_.seed, Purpose::test, options_.self, options_.start);
  const bool is_linear = codec_of(config_) == "none";
  ProbeProgram program(cluster, draw, is_linear, ending_.probe);
  ending_.result = run_inner_program(cluster, config_, program);
}

void SimNode::note(const ParticipantReport& now) {
  if (now.progress.step != step_) {
    moved_at_ = events_.now();
    ending_.steps.push_back({seconds_since_start(), now.progress.step, ending_.logged_s.size()});
  }
  step_ = now.progress.step;
  waiting_for_ = now.waiting_for;
  if (in_view_) ending_.views.back().until_s = seconds_since_start();
  const std::uint64_t bytes = now.bytes_sent.algorithm + now.bytes_sent.monitor;
  if (std::exchange(bytes_sent_, bytes) != bytes) ending_.sent_s = seconds_since_start();
  on_report(now);
}

void SimNode::conclude() {
  if (ending_.result.next) {
    ending_.growth =
        std::make_shared<const Growth>(std::get<Growth>(*std::exchange(ending_.result, {}).next));
    ending_.model = ending_.growth->model;
    ending_.code = SimEnding::kGrown;
    return;
  }
  for (auto& made : ending_.result.switches) made.at = options_.transport.clock.true_span(made.at);
  ending_.code = exit_code(exit_code_of_status(to_string(ending_.result.status)));
  ending_.reason = ending_.result.reason;
}

}  // namespace starling::simulation
