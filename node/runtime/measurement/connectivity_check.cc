#include "node/runtime/measurement/connectivity_check.h"

#include <algorithm>
#include <cstdio>

#include "consensus/execution/requirements.h"
#include "node/cli/error.h"
#include "node/config/address_book.h"
#include "node/data/experiment/common_rows.h"
#include "node/data/experiment/node_rows.h"
#include "node/network/transport/zmq_transport.h"
#include "node/runtime/discovery/keys.h"
#include "node/runtime/process/live_node.h"
#include "node/runtime/process/node_options.h"

namespace starling::runtime {

namespace {

using std::chrono::milliseconds;

// Small requests measure the round trip, and large ones the bandwidth.
constexpr std::uint32_t kSmallRequests = 8, kAllRequests = 12;
constexpr std::size_t kFillerBytes = kMaxControlBytes / 2;
constexpr Instant kRedialEvery = milliseconds(250);

bool has_failed_handshake(const ProbeResult& result) {
  return result.error.code == Closure::Code::handshake ||
         result.error.code == Closure::Code::unknown_key;
}

bool is_large(std::uint32_t request) { return request > kSmallRequests && request <= kAllRequests; }

std::vector<std::byte> probe_frame(NodeId self, const ProbeBody& body) {
  FrameHeader header;
  header.type = FrameType::PROBE;
  header.sender = self;
  return control_frame(header, encode(body));
}

}  // namespace

ConnectivityCheck::ConnectivityCheck(Options options, Transport& transport)
    : options_(std::move(options)), transport_(transport) {
  for (const NodeId peer : options_.neighbors) add_probe(peer);
}

void ConnectivityCheck::add_probe(NodeId peer) {
  ProbeResult& result = probes_.emplace_back().result;
  result.peer = peer;
  result.endpoint = options_.endpoints[peer];
  result.dialed_by_us = options_.self < peer || options_.endpoints[options_.self].empty();
}

std::vector<ProbeResult> ConnectivityCheck::run() {
  const Instant begin = transport_.now(), limit(static_cast<Instant::rep>(options_.limit_s * 1e9));
  const Instant end = begin + limit;
  const auto neighbors = [&] { return std::span(probes_).first(options_.neighbors.size()); };
  const auto all = [&](bool (ConnectivityCheck::*test)(const Probe&) const) {
    return std::ranges::all_of(neighbors(),
                               [&](const Probe& probe) { return (this->*test)(probe); });
  };
  bool searches = false;
  while (!all(&ConnectivityCheck::complete) && transport_.now() < end) {
    const bool cut_off = !all(&ConnectivityCheck::has_path) && transport_.now() > begin + limit / 5;
    if (cut_off && !std::exchange(searches, true))
      for (NodeId i = 0; i < options_.endpoints.size(); ++i)
        if (i != options_.self && std::ranges::count(options_.neighbors, i) == 0) add_probe(i);
    for (Probe& probe : probes_)  // others may have met the missing neighbor since
      if (!all(&ConnectivityCheck::has_path) && probe.connection && probe.answers >= kAllRequests &&
          probe.answers == probe.requests && transport_.now() > probe.requested_at + kRedialEvery)
        send_request(probe);
    dial();
    transport_.poll(milliseconds(50), *this);
  }
  // The others may still need our answers.
  asked_at_ = transport_.now();
  while (transport_.now() < std::min(end, asked_at_ + 4 * kRedialEvery))
    transport_.poll(milliseconds(50), *this);
  std::vector<ProbeResult> results;
  for (const Probe& probe : neighbors())
    results.emplace_back(probe.result).has_path = has_path(probe);
  return results;
}

bool ConnectivityCheck::has_path(const Probe& probe) const {
  const ProbeResult& result = probe.result;
  if (result.reached) return true;
  if (has_failed_handshake(result)) return false;  // a wrong key ends every path
  return result.reached_us || (!options_.needs_every_edge && contacts_.contains(result.peer));
}

bool ConnectivityCheck::complete(const Probe& probe) const {
  const ProbeResult& result = probe.result;
  if (!result.difference.empty()) return true;
  if (result.endpoint.empty()) return has_path(probe);
  return probe.answers >= kAllRequests &&
         (result.reached_us || result.dialed_by_us || !result.running);
}

ConnectivityCheck::Probe* ConnectivityCheck::probe_of(ConnectionId connection) {
  for (Probe& probe : probes_)
    if (probe.connection == connection && connection) return &probe;
  return nullptr;
}

void ConnectivityCheck::dial() {
  const Instant now = transport_.now();
  for (Probe& probe : probes_) {
    if (probe.connection || probe.result.endpoint.empty() || complete(probe)) continue;
    if (probe.dialed_at > Instant(0) && now < probe.dialed_at + kRedialEvery) continue;
    probe.dialed_at = now;
    probe.connection = transport_.dial(probe.result.endpoint);
  }
}

void ConnectivityCheck::opened(ConnectionId connection) {
  if (Probe* probe = probe_of(connection)) {
    probe->requests = probe->answers;
    if (!probe->result.reached) probe->result.error = {kNoAnswerToGreeting};
    probe->result.has_opened = true;
    send_request(*probe);
  }
}

void ConnectivityCheck::closed(ConnectionId connection, const Closure& closure) {
  Probe* probe = probe_of(connection);
  if (!probe) return;
  probe->connection = 0;
  probe->result.has_opened = false;
  if (!probe->result.reached) probe->result.error = closure;
}

void ConnectivityCheck::send_request(Probe& probe) {
  ProbeBody request;
  request.id = options_.self;
  request.number = ++probe.requests;
  request.shared = options_.shared;
  request.contacts.assign(contacts_.begin(), contacts_.end());
  if (is_large(probe.requests)) request.filler.assign(kFillerBytes, 'x');
  probe.requested_at = transport_.now();
  transport_.send(probe.connection, probe_frame(options_.self, request), nullptr);
}

void ConnectivityCheck::on_answer(Probe& probe, const ProbeBody& answer) {
  if (answer.number != probe.requests || probe.answers == probe.requests) return;
  const double time_s =
      std::chrono::duration<double>(transport_.now() - probe.requested_at).count();
  ProbeResult& result = probe.result;
  probe.answers = answer.number;
  result.running = answer.running;
  if (const auto refusal = compare_answer(options_.self, options_.shared, answer))
    result.difference = refusal->text;
  if (answer.number <= kSmallRequests && (!result.reached || time_s < result.round_trip_s)) {
    result.round_trip_s = time_s;
    result.clock_offset_s = answer.clock_s - (wall_clock_s() - time_s / 2);
  }
  if (is_large(answer.number))
    result.bytes_per_second =
        std::max(result.bytes_per_second, static_cast<double>(kFillerBytes) / time_s);
  result.reached = true;
  contacts_.insert(result.peer);
  if (probe.requests < kAllRequests) send_request(probe);
}

void ConnectivityCheck::on_dialed_by(NodeId node, ConnectionId connection) {
  if (node >= options_.endpoints.size() || !transport_.authenticated_as(connection, node)) return;
  contacts_.insert(node);
  for (Probe& probe : probes_)
    if (probe.result.peer == node) probe.result.reached_us = true;
}

void ConnectivityCheck::received(ConnectionId connection, ReceivedBytes head,
                                 ReceivedBytes payload) {
  const DecodedFrame frame = decode(head.bytes(), payload.bytes());
  if (!frame || verify(frame, head.bytes()) != FrameError::none)
    return transport_.close(connection);
  if (frame.header.type == FrameType::HELLO) {  // from a run; it will dial again
    if (const auto hello = decode_greeting(frame.payload)) on_dialed_by(hello->id, connection);
    return transport_.close(connection);
  }
  Probe* probe = probe_of(connection);
  if (frame.header.type == FrameType::REFUSE && probe) {
    const auto refusal = decode_refusal(frame.payload);
    probe->result.difference = refusal ? refusal->text : "unreadable answer";
    return transport_.close(connection);
  }
  const auto body =
      frame.header.type == FrameType::PROBE ? decode_probe(frame.payload) : std::nullopt;
  if (!body) return transport_.close(connection);
  for (const NodeId node : body->contacts)
    if (node < options_.endpoints.size()) contacts_.insert(node);
  if (body->is_answer) {
    if (probe) on_answer(*probe, *body);
    return;
  }
  on_dialed_by(body->id, connection);
  asked_at_ = transport_.now();
  for (Probe& caller : probes_)  // this node cannot ask it
    if (caller.result.peer == body->id && caller.result.endpoint.empty())
      if (const auto refusal = compare_answer(options_.self, options_.shared, *body))
        caller.result.difference = refusal->text;
  ProbeBody answer = answer_to(*body, options_.self, false, options_.shared);
  answer.contacts.assign(contacts_.begin(), contacts_.end());
  transport_.send(connection, probe_frame(options_.self, answer), nullptr);
}

std::string describe(const ProbeResult& result) {
  const std::string id = std::to_string(result.peer);
  const std::string entry = "[[node]] id = " + id;
  std::string text =
      "node " + id + (result.endpoint.empty() ? "" : " at " + result.endpoint) + ": ";
  if (!result.difference.empty())
    return text + result.difference + "; use the same configuration on all nodes";
  if (result.reached) {
    char bandwidth[48] = "no time to measure the bandwidth", figures[160];
    if (result.bytes_per_second > 0)
      std::snprintf(bandwidth, sizeof bandwidth, "at least %.3g MB/s",
                    result.bytes_per_second / 1e6);
    std::snprintf(figures, sizeof figures,
                  "reached, %s; round trip %.3g ms, %s, clock difference %+.3g ms",
                  result.running ? "in a run" : "checking", 1e3 * result.round_trip_s, bandwidth,
                  1e3 * result.clock_offset_s);
    text += figures;
  } else {
    text += result.endpoint.empty()     ? "it only dials"
            : result.error.text.empty() ? "no answer"
                                        : result.error.text;
    if (result.has_path)
      return text + (result.reached_us ? "; it reaches this node, which is enough"
                                       : "; the run reaches it through other nodes");
    if (result.endpoint.empty())
      return text + ", and has not called; start node " + id + ", in a run or with --check";
    if (result.error.code == Closure::Code::tunnel || result.has_opened)
      return text;  // it names the remedy
    if (has_failed_handshake(result))
      text += "; compare public_key of " + entry + " with the key file of node " + id;
    else
      text += "; start node " + id + ", in a run or with --check; if it runs, correct listen of " +
              entry + " (with --sites, its line) or open its port in the firewall";
  }
  return result.reached_us ? text + "; it reaches this node" : text;
}

int check_node(const Config& config, std::uint32_t id) {
  Experiment experiment = make_experiment(config, id);
  if (experiment.has_own_files && config.local.data.empty())
    check_all_parts(config, experiment);
  else if (experiment.has_own_files)
    require_public_classes(config, experiment.data, id);
  else if (experiment.outline)
    CommonRows(config, experiment, id).local();
  else
    make_objective(config, experiment, id);
  std::puts(describe_keys(config, id).c_str());
  std::puts("configuration OK");
  if (config.nodes.empty()) return exit_code(ExitCode::done);
  std::fflush(stdout);
  ZmqTransport transport(listen_address(config, id), zmq_options(config, key_book(config, id)));
  const auto neighbors = experiment.graph.neighbors(id);
  ConnectivityCheck::Options options{
      id, values_for_neighbors(config), endpoints_of(config), {neighbors.begin(), neighbors.end()}};
  options.needs_every_edge = needs_all_links(experiment.schedule.get()) ||
                             !way_of(config.shared).allows(Feature::smaller_views);
  ConnectivityCheck check(std::move(options), transport);
  ExitCode code = ExitCode::done;
  for (const ProbeResult& result : check.run()) {
    std::puts(describe(result).c_str());
    if (!result.difference.empty())
      code = ExitCode::usage;
    else if (!result.has_path && code != ExitCode::usage)
      code = ExitCode::lost;
  }
  return exit_code(code);
}

}  // namespace starling::runtime
