#include "node/runtime/status/node_status.h"

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>

namespace starling::status {
namespace {

using Json = nlohmann::ordered_json;

Json figures_json(const RunFigures& figures) {
  const auto known = [](std::optional<double> value) { return value ? Json(*value) : Json(); };
  return {{"step", figures.step},
          {"objective", known(figures.objective)},
          {"consensus_error", known(figures.consensus_error)},
          {"gradient_bound", known(figures.gradient_bound)},
          {"contraction_measured", known(figures.contraction_measured)},
          {"contraction_promised", known(figures.contraction_promised)}};
}

}  // namespace

std::vector<NodeId> NodeStatus::missing() const {
  std::vector<NodeId> result;
  for (NodeId i = 0; i < nodes; ++i)
    if (!std::ranges::binary_search(members, i) && !std::ranges::binary_search(removed, i))
      result.push_back(i);
  return result;
}

Json status_json(const NodeStatus& status) {
  constexpr const char* kPhases[] = {"starting", "running", "waiting"};
  Json json{
      {"version", kStatusVersion},
      {"id", status.id},
      {"name", status.name},
      {"phase", kPhases[static_cast<int>(status.phase)]},
      {"stopping", status.stopping},
      {"membership", status.membership},
      {"end_phase", status.end.phase},
      {"end_reason", status.end.reason},
      {"seconds", status.seconds},
      {"algorithm", status.algorithm},
      {"web", status.web},
      {"nodes", status.nodes},
      {"members", status.members},
      {"missing_nodes", status.missing()},
      {"removed_nodes", status.removed},
      {"names", status.names},
      {"checkpoint_step", status.checkpoint_step ? Json(*status.checkpoint_step) : Json()},
      {"checkpoint_seconds", status.checkpoint_seconds ? Json(*status.checkpoint_seconds) : Json()},
      {"graph_changes", status.graph_changes},
      {"spectral_gap", status.spectral_gap ? Json(*status.spectral_gap) : Json()},
      {"views", status.views}};
  json.update(figures_json(status.figures));
  json["progress"] = status.progress ? Json(*status.progress) : Json();
  if (status.penalties) json["penalties"] = *status.penalties;
  if (status.steps_per_pass > 0) {
    json["steps_per_pass"] = status.steps_per_pass;
    json["pass_limited_by"] = status.pass_limited_by;
  }
  for (const char* list : {"hosts", "links", "waits", "switches", "events", "edges", "history"})
    json[list] = Json::array();
  for (const HostStatus& host : status.hosts) {
    Json report = Json::object();
    for (const auto& [name, value] : host.report) report[name] = number_json(value);
    json["hosts"].push_back({{"id", host.id},
                             {"steps", host.steps},
                             {"steps_per_s", host.steps_per_s},
                             {"report", report},
                             {"report_age", report.empty() ? Json() : Json(host.report_age_s)}});
  }
  if (status.records)
    for (const RecordStatus& record : *status.records)
      json["records"].push_back({{"id", record.id},
                                 {"version", record.version},
                                 {"rows", record.rows},
                                 {"distance", number_json(record.distance)},
                                 {"age", record.age_s}});
  for (const LinkStatus& link : status.links)
    json["links"].push_back({{"peer", link.peer},
                             {"connected", link.connected},
                             {"suspect", link.suspect},
                             {"sent_bytes", link.sent_bytes},
                             {"received_bytes", link.received_bytes},
                             {"sent_bytes_per_s", link.sent_bytes_per_s},
                             {"received_bytes_per_s", link.received_bytes_per_s},
                             {"cipher", link.cipher},
                             {"why_curve", link.why_curve},
                             {"last_error", link.last_error}});
  for (const NodeWait& wait : status.waits)
    json["waits"].push_back(
        {{"node", wait.node}, {"for", wait.awaited}, {"seconds", wait.seconds}});
  for (const SwitchReport& report : status.switches)
    json["switches"].push_back(switch_json(report));
  for (const auto& event : status.events)
    json["events"].push_back({{"seconds", event.seconds}, {"text", event.text}});
  for (const auto& edge : status.edges)
    json["edges"].push_back({edge.ends.u, edge.ends.v, edge.up});
  for (const RunFigures& figures : status.history) json["history"].push_back(figures_json(figures));
  return json;
}

Json switch_json(const SwitchReport& report) {
  using State = SwitchReport::State;
  constexpr const char* kStates[] = {"waiting", "made", "refused", "replaced"};
  Json json{{"request", std::to_string(report.request)},
            {"state", kStates[static_cast<int>(report.state)]}};
  if (report.state == State::waiting) json["waits_for"] = report.waits_for;
  if (report.state == State::refused) json["reason"] = report.reason;
  if (report.state != State::made) return json;
  json.update({{"step", report.step},
               {"to", report.what},
               {"members", report.members},
               {"spectral_gap", report.spectral_gap ? Json(*report.spectral_gap) : Json()},
               {"mixing_steps", report.gossip_steps},
               {"algorithm", report.algorithm},
               {"restarts", report.restarts}});
  if (!report.reason.empty()) json["warning"] = report.reason;
  return json;
}

Json number_json(double value) {
  return std::isfinite(value) ? Json(value)
                              : Json(std::isnan(value) ? "NaN"
                                     : value > 0       ? "+Inf"
                                                       : "-Inf");
}

std::string json_line(const Json& json) {
  return json.dump(-1, ' ', false, Json::error_handler_t::replace) + "\n";
}

}  // namespace starling::status
