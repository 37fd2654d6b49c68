#include "node/runtime/reports/node_report.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <vector>

#include "node/config/open_job.h"
#include "node/files/ending.h"
#include "node/runtime/reports/console.h"
#include "node/runtime/status/node_status.h"

namespace starling::runtime {

namespace {

constexpr double kNotablePass = 1.5;  // steps

using Json = nlohmann::ordered_json;

// Every step below 100, then every tenth, then every hundredth, so that the file of a long run
// stays small.
std::uint64_t next_metric_after(std::uint64_t step) {
  return step < 100 ? step + 1 : step < 1000 ? (step / 10 + 1) * 10 : (step / 100 + 1) * 100;
}

// A negative value means that the node has not measured it.
Json known(double value) { return value < 0 ? Json(nullptr) : Json(value); }

Json hosts_json(const std::vector<LastMeanHosts::Host>& hosts) {
  Json all = Json::array();
  for (const LastMeanHosts::Host& host : hosts) {
    Json& one = all.emplace_back(Json{{"id", host.id}});
    if (!host.address.empty()) one["address"] = host.address;
    if (host.why != Loss::none) one["why"] = kNamesOfLosses[static_cast<int>(host.why)];
  }
  return all;
}

Json last_mean_json(const LastMeanHosts& hosts) {
  return {{"hosts", hosts_json(hosts.present)}, {"missing", hosts_json(hosts.missing)}};
}

// Each process counts from 0, but the curves of a resumed run must not go back.
Json with_earlier_totals(Json line, const std::string& earlier_line) {
  const Json earlier = Json::parse(earlier_line, nullptr, false);
  const auto has = [&](const char* key) {
    return earlier.contains(key) && earlier[key].is_number();
  };
  for (const char* key : {"gossip_steps", "monitor_gossip_steps", "bytes_sent",
                          "monitor_bytes_sent", "control_bytes_sent"})
    if (has(key)) line[key] = line[key].get<std::uint64_t>() + earlier[key].get<std::uint64_t>();
  if (has("elapsed"))
    line["elapsed"] = line["elapsed"].get<double>() + earlier["elapsed"].get<double>();
  return line;
}

}  // namespace

std::string_view ending_of_node(const ParticipantResult& result, const Settings& settings) {
  return ending_of(result.status, has_reached_its_end(result, settings.stop), settings);
}

// A program goes on after its node, and has an exit code of its own.
int exit_code_of_node(const ParticipantResult& result, const Settings& settings,
                      EndRequest request) {
  if (settings.objective.kind == "program" ||
      ending_of_node(result, settings) != ending::kInterrupted)
    return exit_code(exit_code_of_status(to_string(result.status)));
  return exit_code(request == EndRequest::none ? result.request_of_others : request);
}

Json progress_json(NodeId self, const ParticipantReport& report) {
  const Progress& p = report.progress;
  Json json{{"id", self},
            {"step", p.step},
            {"objective", p.objective},
            {"consensus_error", known(p.consensus_error)},
            {"drift", known(p.drift)},
            {"gradient_bound", known(p.gradient_bound)},
            {"relative_error", known(p.relative_error)},
            {"contraction_measured", known(p.contraction_measured)},
            {"contraction_promised", known(p.contraction_promised)},
            {"gossip_steps", report.gossip_steps.algorithm},
            {"monitor_gossip_steps", report.gossip_steps.monitor},
            {"bytes_sent", report.bytes_sent.algorithm},
            {"monitor_bytes_sent", report.bytes_sent.monitor},
            {"control_bytes_sent", report.control_bytes_sent},
            {"gradient_age", report.gradient_age},
            {"elapsed", report.elapsed_s}};
  if (p.check.sums > 0) json["check_sums"] = p.check.sums;
  if (p.choice.sums > 0) {
    json["choice_sums"] = p.choice.sums;
    json["penalties"] = p.choice.penalties;
  }
  if (report.job_progress) json["progress"] = *report.job_progress;
  if (const auto& transfers = report.transfers)
    json["transfers"] = {{"completed", transfers->completed},
                         {"declined", transfers->declined},
                         {"lost", transfers->lost},
                         {"served", transfers->served},
                         {"values", transfers->values}};
  if (report.transfers && report.transfers->steps_per_pass > 0) {
    json["steps_per_pass"] = report.transfers->steps_per_pass;
    json["pass_limited_by"] = report.transfers->pass_limited_by;
  }
  if (report.last_mean) json["last_mean"] = last_mean_json(*report.last_mean);
  return json;
}

SampleCount count_samples(const Config& config, const Experiment& experiment,
                          const ClusterState& state, const ParticipantResult& result) {
  SampleCount count;
  if (result.views.empty()) return count;
  const std::vector<NodeId>& members = result.views.back().members;
  const bool adopted = config.shared.membership.on_death == "adopt";
  std::string lost;
  bool unknown = false;
  for (NodeId i = 0; i < experiment.nodes(); ++i) {
    const bool used = adopted || std::binary_search(members.begin(), members.end(), i);
    if (!used && !misses_data_of(config, i)) continue;
    const auto expected =
        static_cast<std::uint64_t>(experiment.has_own_files ? 0 : experiment.samples[i]);
    const auto samples = experiment.has_own_files && used
                             ? static_cast<std::uint64_t>(experiment.samples[i])
                             : std::max(state.samples(i), expected);
    unknown |= samples == 0 && experiment.has_own_files;
    count.configured += samples;
    if (used) count.used += samples;
    if (!used) count.missing_nodes.push_back(i);
    if (!used) lost += (lost.empty() ? "" : ", ") + std::to_string(i);
  }
  if (unknown) count.configured = 0;
  if (is_open(config) && result.status == RunStatus::incomplete && result.last_mean)
    for (const auto& host : result.last_mean->missing)
      count.missing += "; without the data of host " + printable(host.address);
  if (lost.empty()) return count;
  count.missing = "; without the data of node " + lost;
  if (experiment.by_rows)
    count.missing += ": " + std::to_string(count.used) + " of " +
                     (unknown ? "an unknown number of" : std::to_string(count.configured)) +
                     " samples";
  return count;
}

NodeReport::NodeReport(NodeFolder& folder, NodeId self, Output output, const Settings& settings)
    : folder_(folder), self_(self), output_(output), settings_(settings) {}

bool NodeReport::on_terminal() {
  const char* terminal = std::getenv("TERM");
  return isatty(STDERR_FILENO) != 0 && std::string_view(terminal ? terminal : "") != "dumb";
}

void NodeReport::update(const ParticipantReport& report) {
  if (report.progress.step >= next_metric_ && !folder_.keeps_results()) {
    folder_.append_metrics(
        with_earlier_totals(progress_json(self_, report), folder_.last_kept_metrics()).dump());
    next_metric_ = next_metric_after(report.progress.step);
  }
  if (output_ == Output::none || report.elapsed_s < next_line_s_) return;
  next_line_s_ = report.elapsed_s + 0.2;
  output_ == Output::json ? print_json(report) : print_line(report);
}

// Cut to the width of the terminal, because a line that wraps cannot be rewritten.
void NodeReport::print_line(const ParticipantReport& report) {
  const Progress& p = report.progress;
  char number[64];
  std::string line =
      "step " + std::to_string(p.step) + " of at most " + std::to_string(settings_.stop.steps);
  if (p.choice.sums > 0) line = "penalties compared: " + std::to_string(p.choice.penalties);
  const auto add = [&](const char* format, double value) {
    std::snprintf(number, sizeof number, format, value);
    line += number;
  };
  if (!std::isnan(p.objective)) add("  objective %.9g", p.objective);
  if (p.gradient_bound >= 0) add("  gradient bound %.2e", p.gradient_bound);
  add("  %.0f s", report.elapsed_s);
  if (const auto& transfers = report.transfers;
      transfers && transfers->steps_per_pass >= kNotablePass)
    add("  a pass takes %.0f steps", transfers->steps_per_pass);
  if (report.gradient_age >= 0.5) add("  gradients %.0f steps old", report.gradient_age);
  if (report.waiting_for && report.waiting_s >= 1)
    line += "  waiting for node " + std::to_string(*report.waiting_for);
  winsize size{};
  const bool known = ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 1;
  line.resize(std::min<std::size_t>(line.size(), known ? size.ws_col - 1u : 79u));
  print_progress(Stream::error, "\r" + line + "\033[K");
}

void NodeReport::print_json(const ParticipantReport& report) {
  Json line = progress_json(self_, report);
  line["waiting_for"] = report.waiting_for ? Json(*report.waiting_for) : Json(nullptr);
  line["waiting_s"] = report.waiting_s;
  print_progress(Stream::out, line.dump() + "\n");
}

Json summary_json(NodeId self, const Settings& settings, const ParticipantResult& result,
                  const DropCounts& drops, int exit_code, const std::string& reason,
                  const SampleCount& samples) {
  const GradientUse& use = result.gradient_use;
  const bool ran = !result.algorithm.kind.empty();
  Json summary{{"id", self},
               {"status", std::string(to_string(result.status))},
               {"ending", ending_of_node(result, settings)},
               {"exit_code", exit_code},
               {"reason", reason},
               {"algorithm", ran ? result.algorithm.kind : settings.algorithm.kind},
               {"algorithm_reason", ran ? result.algorithm.reason : settings.algorithm.why},
               {"step", result.steps},
               {"steps", result.steps},
               {"gossip_steps", result.gossip_steps.algorithm},
               {"monitor_gossip_steps", result.gossip_steps.monitor},
               {"bytes_sent", result.bytes_sent.algorithm},
               {"monitor_bytes_sent", result.bytes_sent.monitor},
               {"control_bytes_sent", result.control_bytes_sent},
               {"gradients", use.computed},
               {"gradient_age", {{"mean", use.mean_age()}, {"max", use.largest_age}}},
               {"gradient_seconds", use.seconds},
               {"wall_seconds", result.wall_seconds},
               {"objective", result.progress.objective},
               {"gradient_bound", known(result.progress.gradient_bound)},
               {"relative_error", known(result.progress.relative_error)},
               {"step_seconds",
                {{"min", result.step_times.least()},
                 {"median", result.step_times.quantile(0.5)},
                 {"p99", result.step_times.quantile(0.99)}}},
               {"mixing", mixing_json(result.mixing)},
               {"dropped_frames", drops}};
  summary["samples_used"] = samples.used > 0 ? Json(samples.used) : Json(nullptr);
  summary["samples_configured"] = samples.configured > 0 ? Json(samples.configured) : Json(nullptr);
  std::set<NodeId> missing(samples.missing_nodes.begin(), samples.missing_nodes.end());
  if (result.last_mean)
    for (const auto& host : result.last_mean->missing) missing.insert(host.id);
  summary["missing_nodes"] = missing;
  add_check(summary, result.progress);
  if (result.last_mean) summary["last_mean"] = last_mean_json(*result.last_mean);
  if (result.epsilon)
    summary[result.epsilon_is_complete ? "epsilon" : "epsilon_estimate"] = *result.epsilon;
  if (!result.warning.empty()) summary["warning"] = result.warning;
  if (!result.advice.empty()) summary["advice"] = result.advice;
  summary["switches"] = Json::array();
  for (const MadeSwitch& made : result.switches)
    summary["switches"].emplace_back(switch_json(made))["contraction"] = made.contraction;
  summary["views"] = Json::array();
  for (const auto& view : result.views)
    summary["views"].push_back({{"members", view.members}, {"step", view.step}});
  return summary;
}

void NodeReport::finish(const ParticipantResult& result, const DropCounts& drops, int exit_code,
                        const std::string& reason, const SampleCount& samples) {
  const std::string earlier = folder_.keeps_results() ? folder_.text_in_summary("status") : "";
  if (!earlier.empty() && earlier != to_string(RunStatus::failed)) return;
  folder_.write_summary(
      summary_json(self_, settings_, result, drops, exit_code, reason, samples).dump(2));
}

}  // namespace starling::runtime
