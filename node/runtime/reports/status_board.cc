#include "node/runtime/reports/status_board.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "node/network/cluster/network/network.h"

namespace starling::runtime {
namespace {

constexpr std::size_t kHistoryPoints = 400, kShownEvents = 30, kShownSwitches = 10;
constexpr double kSpeedWindowSeconds = 2;
constexpr double kNotableWaitSeconds = 0.2;  // every mix has shorter waits

RunFigures figures_of(const Progress& p) {
  const auto finite = [](double x) { return std::isfinite(x) ? std::optional(x) : std::nullopt; };
  const auto measured = [&](double x) { return x >= 0 ? finite(x) : std::nullopt; };
  return {p.step,
          finite(p.objective),
          measured(p.consensus_error),
          measured(p.gradient_bound),
          measured(p.contraction_measured),
          measured(p.contraction_promised)};
}

}  // namespace

void StatusBoard::begin_cluster(const Config& config, NodeId id) {
  const std::lock_guard lock(mutex_);
  const NodeStatus before = std::exchange(status_, {});
  status_.web = before.web;
  status_.events = before.events;
  observed_ = {};
  news_.reset();
  status_.name = config.shared.name;
  status_.id = id;
  status_.nodes = std::max(config.shared.topology.nodes, id + 1);
  status_.removed = book_of(config).removed;
  status_.names.resize(status_.nodes);
  for (const NodeAddress& node : config.nodes) status_.names[node.id] = node.name;
  status_.members.assign(1, id);
}

double StatusBoard::seconds() const {
  return std::chrono::duration<double>(std::chrono::steady_clock::now() - started_).count();
}

void StatusBoard::begin_waiting() {
  const std::lock_guard lock(mutex_);
  status_.phase = NodeStatus::Phase::waiting;
  waiting_since_ = seconds();
  own_wait_.reset();
}

void StatusBoard::begin_view(const ViewStart& start) {
  const std::lock_guard lock(mutex_);
  status_.phase = NodeStatus::Phase::running;
  status_.algorithm = start.parameters.algorithm.kind;
  status_.figures.step = start.step;
  ++status_.views;
}

void StatusBoard::report(const ParticipantReport& report) {
  const std::lock_guard lock(mutex_);
  status_.figures = figures_of(report.progress);
  const Progress::Choice& choice = report.progress.choice;
  status_.penalties = choice.sums > 0 ? std::optional(choice.penalties) : std::nullopt;
  status_.progress = report.job_progress;
  status_.end = {report.end_phase, report.end_reason};
  const TransferCounts transfers = report.transfers.value_or(TransferCounts{});
  status_.steps_per_pass = transfers.steps_per_pass;
  status_.pass_limited_by = transfers.pass_limited_by;
  own_wait_.reset();
  if (report.waiting_for) own_wait_ = {status_.id, *report.waiting_for, report.waiting_s};
  std::vector<RunFigures>& history = status_.history;
  if (!history.empty() && report.progress.step < history.back().step + history_stride_) return;
  if (history.size() == kHistoryPoints) {
    // Keeps the odd points, because step 0 has no figures yet.
    for (std::size_t k = 1; k < kHistoryPoints / 2; ++k) history[k] = history[2 * k - 1];
    history.resize(kHistoryPoints / 2);
    history_stride_ *= 2;
  }
  history.push_back(status_.figures);
}

void StatusBoard::report(const SwitchReport& report) {
  const std::lock_guard lock(mutex_);
  std::vector<SwitchReport>& switches = status_.switches;
  std::erase_if(switches, [&](const SwitchReport& old) { return old.request == report.request; });
  if (switches.size() == kShownSwitches) switches.erase(switches.begin());
  switches.push_back(report);
}

void StatusBoard::add_event(const std::string& text) {
  const std::lock_guard lock(mutex_);
  append_event(text);
}

void StatusBoard::append_event(const std::string& text) {
  if (status_.events.size() == kShownEvents) status_.events.erase(status_.events.begin());
  status_.events.push_back({seconds(), text});
}

void StatusBoard::set_checkpoint(std::uint64_t step, bool is_new) {
  const std::lock_guard lock(mutex_);
  status_.checkpoint_step = step;
  if (is_new) status_.checkpoint_seconds = seconds();
}

void StatusBoard::set_membership(const char* state) {
  const std::lock_guard lock(mutex_);
  status_.membership = state;
}

void StatusBoard::set_graph(bool changes, std::optional<double> spectral_gap) {
  const std::lock_guard lock(mutex_);
  status_.graph_changes = changes;
  status_.spectral_gap = spectral_gap;
}

void StatusBoard::set_web(const std::string& url) {
  const std::lock_guard lock(mutex_);
  status_.web = url;
}

void StatusBoard::set_contacts(std::vector<RecordStatus> records, std::vector<LinkStatus> links) {
  const std::lock_guard lock(mutex_);
  status_.phase = NodeStatus::Phase::running;
  status_.algorithm = "records";
  status_.membership = "contacts";
  status_.members.clear();
  for (const RecordStatus& record : records) status_.members.push_back(record.id);
  status_.records = std::move(records);
  status_.links = std::move(links);
}

void StatusBoard::observe(const ClusterState& state, const Network& network) {
  const std::lock_guard lock(mutex_);
  // A repair edge is only an attempt, and two nodes that only dial have no edge.
  const auto should_exist = [&](NodeId u, NodeId v) {
    return state.last_known({u, v}).up() ||
           (!state.is_repair_edge(u, v) &&
            (network.options.listens(u) || network.options.listens(v)));
  };
  news_ = network.gossip.news;
  neighbors_ = network.neighbor_reports();
  std::erase_if(neighbors_, [&](const NeighborReport& link) {
    return !link.connected && link.received_bytes == 0 &&
           !should_exist(std::min(status_.id, link.peer), std::max(status_.id, link.peer));
  });
  update_links();
  const std::pair now(state.version(), state.generation());
  if (std::exchange(observed_, now) == now) return;
  status_.nodes = state.graph().nodes();
  if (state.is_open()) {
    status_.nodes = state.listed().back() + 1;
    status_.names.assign(status_.nodes, "");
  }
  status_.removed = Book{status_.nodes, state.listed()}.listed();  // all other ids, and free slots
  const View view = state.view(status_.id);
  // The log is silent about a node that returns before the next view.
  for (NodeId i = 0; status_.views > 0 && i < status_.nodes; ++i)
    if (view.holds(i) != std::ranges::binary_search(status_.members, i))
      append_event("node " + std::to_string(i) + (view.holds(i) ? " is present" : " is missing"));
  status_.members = view.members;
  status_.edges.clear();
  for (const Edge& edge : state.required().edge_list())
    if (should_exist(edge.u, edge.v)) status_.edges.push_back({edge, state.last_known(edge).up()});
  for (NodeId i = 0; i < status_.nodes; ++i)
    if (!state.wishes(i).name.empty()) status_.names[i] = state.wishes(i).name;
}

void StatusBoard::update_links() {
  const double now = seconds(), span = now - measured_at_;
  const bool measures = span >= kSpeedWindowSeconds;
  status_.links.clear();
  for (const NeighborReport& neighbor : neighbors_) {
    const auto before = std::ranges::lower_bound(measured_, neighbor.peer, {}, &LinkStatus::peer);
    LinkStatus link;
    if (before != measured_.end() && before->peer == neighbor.peer) link = *before;
    const auto update = [&](std::uint64_t total, std::uint64_t& bytes, double& speed) {
      if (measures) speed = static_cast<double>(total - std::min(total, bytes)) / span;
      if (!neighbor.connected) speed = 0;
      bytes = total;
    };
    update(neighbor.sent_bytes, link.sent_bytes, link.sent_bytes_per_s);
    update(neighbor.received_bytes, link.received_bytes, link.received_bytes_per_s);
    link.peer = neighbor.peer;
    link.connected = neighbor.connected;
    link.suspect = neighbor.is_suspect;
    link.last_error = neighbor.last_error;
    link.cipher = neighbor.connected ? neighbor.protection.cipher : "";
    link.why_curve = neighbor.connected ? neighbor.protection.why_curve : "";
    status_.links.push_back(std::move(link));
  }
  if (!measures) return;
  measured_ = status_.links;
  measured_at_ = now;
}

std::vector<NodeWait> StatusBoard::waits() const {
  std::vector<NodeWait> waits;
  if (status_.phase != NodeStatus::Phase::running) {
    for (const NodeId node : status_.missing())
      waits.push_back({status_.id, node, seconds() - waiting_since_});
    return waits;
  }
  if (own_wait_) waits.push_back(*own_wait_);
  for (const NeighborReport& neighbor : neighbors_)
    if (neighbor.connected && neighbor.beat.waiting_for)
      waits.push_back({neighbor.peer, *neighbor.beat.waiting_for, neighbor.beat.waiting_s});
  std::erase_if(waits, [&](const NodeWait& wait) {
    return wait.seconds < kNotableWaitSeconds || wait.awaited >= status_.nodes;
  });
  return waits;
}

NodeStatus StatusBoard::snapshot() const {
  const std::lock_guard lock(mutex_);
  NodeStatus copy = status_;
  copy.seconds = seconds();
  copy.waits = waits();
  if (!news_) return copy;
  for (const auto& [id, host] : news_->hosts()) {
    const bool is_member = std::ranges::binary_search(status_.members, id);
    if (id >= status_.nodes) continue;
    copy.hosts.push_back(
        {id, host.counts.steps, is_member ? host.steps_per_s : 0, host.report, host.age_s});
  }
  return copy;
}

}  // namespace starling::runtime
