#include "node/simulation/sim_cluster.h"

#include <algorithm>
#include <cmath>
#include <cstdio>

#include "node/runtime/process/live_node.h"
#include "node/runtime/process/node_options.h"
#include "node/simulation/graph_requests.h"

namespace starling::simulation {

namespace {

constexpr std::uint64_t kMostEvents = 100'000'000;
constexpr std::uint64_t kEventsPerLook = 1024;
// A node that waits has far fewer events than this. One that polls without a pause has a million.
constexpr double kIdleEvents = 1e6, kIdleEventsPerSecond = 1e4;
constexpr double kReturn_s = 1;     // of a node after FaultPlan::deaths_per_s
constexpr double kReload_s = 0.01;  // a node that grows reads its data again

// Node 0 of this purpose belongs to the connections (sim_network.h), so nodes begin at 1.
RandomStream stream_of(std::uint64_t seed, NodeId node, std::uint32_t start) {
  return RandomStream(seed, Purpose::simulation, 1 + node, 1 + start);
}

std::string instance_of(std::uint64_t seed, NodeId node, std::uint32_t start) {
  RandomStream stream = stream_of(seed, node, start);
  char hex[33];
  std::snprintf(hex, sizeof hex, "%016llx%016llx", static_cast<unsigned long long>(stream.bits()),
                static_cast<unsigned long long>(stream.bits()));
  return hex;
}

Config with_addresses(Config config, NodeId nodes) {
  config.nodes.clear();
  for (NodeId i = 0; i < nodes; ++i) config.nodes.push_back({i, SimNetwork::endpoint(i), {}});
  return config;
}

}  // namespace

SimCluster::SimCluster(const Config& config, const Experiment& experiment,
                       std::vector<Objective*> objectives, FaultPlan plan, Options options)
    : all_{with_addresses(config, experiment.nodes()), &experiment, std::move(objectives)},
      first_(std::exchange(options.smaller, std::nullopt)),
      plan_(std::move(plan)),
      options_(options),
      trace_(options.keep_trace),
      nodes_(experiment.nodes()),
      starts_(experiment.nodes(), 0),
      graph_requests_(experiment.nodes()),
      frame_counter_(experiment.nodes(), network_options(all_.config, 0, {}).limits.window),
      network_(events_, plan_.link, options.seed, experiment.nodes(), trace_, frame_counter_),
      began_(events_.now()),
      death_draws_(options.seed, Purpose::simulation, 0, UINT32_MAX - 1) {
  for (NodeId i = 0; i < experiment.nodes(); ++i) disks_.push_back(std::make_shared<SimDisk>());
  for (const NodeId i : plan_.firewalled) network_.add_firewall(i);
  if (first_) first_->config = with_addresses(first_->config, first_->experiment->nodes());
  if (const Fault* const removal = plan_.first_of(Fault::Kind::remove))
    prepare_removal(removal->node);
  if (first_ || !options.watch_target || config.shared.stop.relative_error <= 0) return;
  target_.emplace(config.shared, all_.objectives[0]->optimum());
  all_.config.shared.stop.relative_error = 0;
}

SimCluster::~SimCluster() {
  for (auto& node : nodes_)
    if (node && !node->ended()) node->kill(true);
}

void SimCluster::prepare_removal(NodeId node) {
  first_ = all_;
  all_.config.nodes[node] = {.id = node, .listen = {}, .public_key = {}, .removed = true};
  all_.experiment = &without_removed_.emplace(*all_.experiment);
  use_book(*without_removed_, all_.config.shared, book_of(all_.config));
}

// A node starts with the book that its operator has left on its disk.
const SimCluster::Stage& SimCluster::stage_for_start(NodeId i) {
  return first_ && i < first_->experiment->nodes() && !admitting_.contains(i) ? *first_ : all_;
}

void SimCluster::edit_books(const Fault& f) {
  const NodeId members = first_->experiment->nodes();
  for (NodeId i = 0; i < members; ++i)
    if (i != f.node)
      events_.at(events_.now() + seconds_of(f.for_s * (i + 1) / members),
                 [this, i] { admitting_.insert(i); });
}

void SimCluster::back_up(const Fault& f) {
  disks_[f.node]->back_up();
  backups_[f.node] = {admitting_.contains(f.node), events_.now() + seconds_of(f.for_s)};
}

void SimCluster::restore_backup(NodeId i) {
  const auto found = backups_.extract(i);
  if (!found) return;
  disks_[i]->restore();
  const Backup& backup = found.mapped();
  if (!backup.has_later_book && backup.outdated_until > events_.now() && admitting_.erase(i) > 0)
    events_.at(backup.outdated_until, [this, i] { admitting_.insert(i); });
}

struct SimCluster::Node final : SimNode {
  Node(SimCluster& of, const Stage& in, NodeId i, Options options,
       std::shared_ptr<const Growth> from)
      : SimNode(std::move(options), in.config, *in.experiment, in.objectives[i], of.events_,
                of.network_, of.frame_counter_),
        cluster(of),
        stage(in),
        grown(std::move(from)) {}

  void customize(NetworkOptions& network, ParticipantOptions& participant) override {
    const FaultPlan& plan = cluster.plan_;
    network.dial_only.insert(plan.dial_only.begin(), plan.dial_only.end());
    network.awaits_books |= cluster.first_.has_value();  // as sites do
    if (plan.beat_s) network.beat = seconds_of(*plan.beat_s);
    if (plan.part_bytes) network.part_bytes = *plan.part_bytes;
    if (plan.misconfigured == id()) network.shared["shared.seed"] += "1";
    if (plan.contains(Fault::Kind::lie))
      network.keys = simulated_keys(id(), stage.experiment->nodes());
    if (!cluster.options_.rounding.empty()) participant.rounding = cluster.options_.rounding[id()];
    const Settings& settings = stage.config.shared;
    if (plan.checkpoint_s) participant.checkpoint_period = seconds_of(*plan.checkpoint_s);
    if (settings.membership.checkpoint_every > 0 ||
        (plan.checkpoint_s && settings.objective.kind != "program"))
      participant.checkpoints = cluster.disks_[id()];
    participant.grown = grown;
    cluster.options_.customize(id(), cluster.starts_[id()] - 1, participant);
  }
  void on_report(const ParticipantReport& now) override { cluster.options_.on_report(id(), now); }
  void on_growth() override { cluster.start_after(kReload_s, id()); }
  void on_step_start(const StepStart& start) override { cluster.watch_step(id(), start); }
  std::string read_switch_file(const std::string&) override {
    return cluster.graph_requests_[id()];
  }
  std::uint64_t admits() override {
    return &stage != &cluster.all_ && cluster.admitting_.contains(id());
  }
  std::vector<NodeId> removes() override { return cluster.all_.experiment->removed; }

  SimCluster& cluster;
  const Stage& stage;
  const std::shared_ptr<const Growth> grown;
};

void SimCluster::start(NodeId i) {
  if (nodes_[i] && nodes_[i]->ending().code == SimEnding::kKilled) restore_backup(i);
  const Stage& stage = stage_for_start(i);
  auto grown = nodes_[i] ? nodes_[i]->ending().growth : nullptr;
  if (grown && !grown->has_model) grown.reset();
  SimNode::Options options;
  options.self = i;
  options.instance = instance_of(options_.seed, i, starts_[i]);
  options.transport = {i, {plan_.ppm[i]}, seconds_of(plan_.pace_s[i])};
  options.speeds = plan_.speeds;
  options.seed = options_.seed;
  options.start = starts_[i]++;
  options.has_later_book = first_ && &stage == &all_;
  disks_[i]->node_starts(stream_of(options_.seed, i, starts_[i]), *disks_[(i + 1) % disks_.size()],
                         book_of(stage.config).listed());
  // A cluster that starts again would take the switch files of the earlier one as its own.
  if (nodes_[i] && std::ranges::all_of(nodes_, [](auto& node) { return !node || node->ended(); }))
    std::ranges::fill(graph_requests_, "");
  if (nodes_[i]) earlier_.push_back(std::move(nodes_[i]));
  nodes_[i] = std::make_unique<Node>(*this, stage, i, std::move(options), std::move(grown));
  trace_.record(events_.now(), "started", i, i);
  nodes_[i]->start();
}

double SimCluster::seconds() const {
  return std::chrono::duration<double>(events_.now() - began_).count();
}

// A Poisson process. It spares the first start, which needs all nodes, and stops at the first end.
void SimCluster::draw_death() {
  const double gap_s = -std::log1p(-death_draws_.uniform()) / plan_.deaths_per_s;
  events_.at(events_.now() + seconds_of(std::min(gap_s, Fault::kForever_s)), [this, gap_s] {
    std::vector<NodeId> members;
    bool has_begun = true;
    for (const auto& node : nodes_) {
      if (node && node->ended() && node->ending().code >= 0) return;
      if (node && !node->ended() && !node->ending().views.empty()) members.push_back(node->id());
      has_begun &= node && (node->ending().start > 0 || !node->ending().views.empty());
    }
    if (has_begun && members.size() > 1 && gap_s < Fault::kForever_s) {
      Fault& death = deaths_.emplace_back();
      death.kind = Fault::Kind::kill;
      death.at_s = seconds();
      death.node = members[death_draws_.below(members.size())];
      death.restart_after_s = kReturn_s;
      apply(death);
    }
    draw_death();
  });
}

void SimCluster::watch_step(NodeId i, const StepStart& start) {
  if (options_.on_step) options_.on_step(i, start, seconds());
  if (!target_ || !target_->enter(i, nodes_[i]->ending().views.back(), start, seconds())) return;
  for (const auto& node : nodes_)
    if (node && !node->ended()) node->ask(EndRequest::stop);
}

SimOutcome SimCluster::run() {
  const Fault* const join = plan_.first_of(Fault::Kind::join);
  for (NodeId i = 0; i < nodes_.size(); ++i)
    start_after(plan_.start_s[i] + (join && i >= join->node ? join->at_s : 0), i);
  for (const Fault& fault : plan_.faults)
    events_.at(began_ + seconds_of(fault.at_s), [this, &fault] { apply(fault); });
  if (plan_.deaths_per_s > 0) draw_death();
  const Instant limit = began_ + seconds_of(options_.limit_s);
  SimOutcome outcome;
  while (!ended() && !events_.empty() && events_.now() < limit && outcome.events < kMostEvents) {
    events_.step();
    ++outcome.events;
    if (options_.signal && *options_.signal) return {};
    if (outcome.events % kEventsPerLook == 0 && stands_still(outcome.events)) break;
  }
  outcome.virtual_s = seconds();
  if (!ended()) outcome.stuck = describe_stuck();
  for (const auto& node : nodes_) {
    SimEnding& end = outcome.nodes.emplace_back(node ? node->ending() : SimEnding{});
    if (node && !node->ended()) end.at_s = outcome.virtual_s;
  }
  if (target_) {
    target_->conclude(outcome.nodes);
    outcome.virtual_s = target_->reached_s().value_or(outcome.virtual_s);
  }
  outcome.trace_hash = trace_.hash();
  for (const auto& node : earlier_) outcome.earlier.push_back(node->ending());
  outcome.network = network_.counts();
  outcome.wire = frame_counter_.counts();
  outcome.after_outage = after_outage_;
  outcome.requests = requests_;
  outcome.deaths = deaths_;
  for (const auto& disk : disks_) outcome.kept_aside.push_back(disk->kept_aside());
  return outcome;
}

void SimCluster::start_after(double delay_s, NodeId i, bool outage) {
  ++pending_starts_;
  events_.at(events_.now() + seconds_of(delay_s), [this, i, outage] {
    --pending_starts_;
    start(i);
    if (outage && pending_starts_ == 0) after_outage_ = disks_now();
  });
}

void SimCluster::kill(NodeId i, bool silent, std::optional<double> restart_after_s, bool outage) {
  if (!nodes_[i] || nodes_[i]->ended()) return;
  nodes_[i]->kill(silent);
  if (options_.on_kill) options_.on_kill(i);
  if (restart_after_s) start_after(*restart_after_s, i, outage);
}

void SimCluster::kill_all(const Fault& f) {
  const auto nodes = static_cast<NodeId>(nodes_.size());
  for (NodeId k = 0; k < nodes; ++k)
    events_.at(events_.now() + seconds_of(f.for_s * k / nodes),
               [this, &f, i = (f.node + k) % nodes] {
                 std::optional<double> again = f.restart_after_s;
                 if (again) *again += plan_.start_s[i];
                 kill(i, false, again, true);
               });
}

void SimCluster::fill_disk(const Fault& f) {
  disks_[f.node]->set_full(true);
  events_.at(events_.now() + seconds_of(f.for_s), [this, &f] { disks_[f.node]->set_full(false); });
}

void SimCluster::request_graph(NodeId node) {
  graph_requests_[node] = graph_request(all_.config.shared, options_.seed, requests_.size() + 1);
  requests_.push_back({seconds(), node, graph_requests_[node]});
}

SimOutcome::Disks SimCluster::disks_now() const {
  SimOutcome::Disks found;
  const auto holds = [](const auto& disk) { return !disk->held().empty(); };
  for (const HeldSnapshot& held : disks_[0]->held())
    if (held.view != kModelOnly && std::all_of(disks_.begin(), disks_.end(), [&](const auto& disk) {
          return std::binary_search(disk->held().begin(), disk->held().end(), held);
        }))
      found.common = held;
  const bool diverged = after_outage_ && after_outage_->diverged;
  const MembershipSettings& settings = all_.config.shared.membership;
  // The model of the check replaces the exact checkpoints (ViewRun::save_model_of_check).
  const auto is_checking = [&](const auto& disk) {
    return settings.checkpoint_every == 0 && disk->held().size() == 1 &&
           disk->held()[0].view == kModelOnly;
  };
  found.no_common = !diverged && !found.common && std::ranges::all_of(disks_, holds) &&
                    std::ranges::none_of(disks_, is_checking);
  for (const auto& disk : disks_) {
    const std::vector<HeldSnapshot>& held = disk->held();
    if (!found.common || settings.resume == "exact") break;
    const bool is_second = held.size() > 1 && held[held.size() - 2] == found.common &&
                           held.back().view == found.common->view;
    if (!is_second &&
        held.back().step > found.common->step + settings.checkpoint_every + disks_.size())
      found.common.reset();
  }
  found.diverged = diverged || (!found.common && std::any_of(disks_.begin(), disks_.end(), holds));
  return found;
}

bool SimCluster::ended() const {
  return pending_starts_ == 0 && std::all_of(nodes_.begin(), nodes_.end(), [](const auto& node) {
           return node && node->ended();
         });
}

bool SimCluster::stands_still(std::uint64_t events) {
  std::uint64_t moves = frame_counter_.counts().data + frame_counter_.counts().parts;
  for (const auto& node : nodes_) moves += node ? node->step() : 0;
  if (moves != last_move_.moves) last_move_ = {moves, events, seconds()};
  const double idle_s = seconds() - last_move_.at_s;
  return std::min(idle_s, seconds() - plan_.last_s()) > options_.standstill_s ||
         static_cast<double>(events - last_move_.events) >
             static_cast<double>(nodes_.size()) * (kIdleEvents + kIdleEventsPerSecond * idle_s);
}

std::string SimCluster::describe_stuck() const {
  std::string text;
  for (const auto& node : nodes_) {
    if (!node || node->ended()) continue;
    if (!text.empty()) text += "; ";
    text += "node " + std::to_string(node->id()) + " at step " + std::to_string(node->step());
    if (node->waiting_for()) text += " waits for node " + std::to_string(*node->waiting_for());
    const Instant still = events_.now() - node->moved_at();
    text += " for " +
            std::to_string(std::chrono::duration_cast<std::chrono::seconds>(still).count()) + " s";
  }
  return text;
}

void SimCluster::apply(const Fault& f) {
  using Kind = Fault::Kind;
  const Instant until = events_.now() + seconds_of(f.for_s);
  SimNode* const node = nodes_[f.node] && !nodes_[f.node]->ended() ? nodes_[f.node].get() : nullptr;
  trace_.record(events_.now(), name(f.kind), f.node, f.other);
  switch (f.kind) {
    case Kind::reset:
      return network_.reset(f.node, f.other);
    case Kind::close:
      return network_.close_silently(f.node, f.other);
    case Kind::block:
      return network_.block(f.node, f.other, until);
    case Kind::block_both:
      network_.block(f.node, f.other, until);
      return network_.block(f.other, f.node, until);
    case Kind::partition:
      for (NodeId a = 0; a < nodes_.size(); ++a)
        for (NodeId b = 0; b < nodes_.size(); ++b)
          if (f.side[a] != f.side[b]) network_.block(a, b, until);
      return;
    case Kind::refuse:
      return network_.refuse(f.node, until);
    case Kind::freeze:
      if (node) node->transport().freeze(until);
      return;
    case Kind::freeze_all:
      for (const auto& each : nodes_)
        if (each && !each->ended()) each->transport().freeze(until);
      return;
    case Kind::leave:
      if (node) node->ask(EndRequest::leave);
      return;
    case Kind::kill:
    case Kind::power_off:
      return kill(f.node, f.kind == Kind::power_off, f.restart_after_s);
    case Kind::kill_all:
      return kill_all(f);
    case Kind::full_disk:
      return fill_disk(f);
    case Kind::spoil:
      return disks_[f.node]->spoil_newest();
    case Kind::lie:
      return network_.lie(f.node);
    case Kind::join:
    case Kind::remove:
      return edit_books(f);
    case Kind::new_disk:
      return disks_[f.node]->replace();
    case Kind::old_disk:
      return disks_[f.node]->set_back();
    case Kind::hung_disk:
      if (node) node->hang_disk(until);
      return;
    case Kind::backup:
      return back_up(f);
    case Kind::change_graph:
      return request_graph(f.node);
    case Kind::flip:
      return network_.damage(f.node, f.other, SimNetwork::Damage::flipped);
    case Kind::truncate:
      return network_.damage(f.node, f.other, SimNetwork::Damage::truncated);
    case Kind::duplicate:
      return network_.damage(f.node, f.other, SimNetwork::Damage::duplicated);
  }
}

}  // namespace starling::simulation
