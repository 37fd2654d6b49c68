#include "tools/status/status_text.h"

#include <algorithm>
#include <sstream>

#include "node/cli/error.h"
#include "topology/text.h"

namespace starling::tools {
namespace {

using Json = nlohmann::ordered_json;

// Other nodes write some of these texts, which must not control the terminal.
std::string text_of(const Json& value) {
  std::string text = value.get<std::string>();
  std::ranges::replace_if(
      text, [](unsigned char c) { return c < ' ' || c == 0x7F; }, ' ');
  return text;
}

std::string speed_text(double bytes_per_s) {
  constexpr const char* kUnits[] = {" B/s", " kB/s", " MB/s", " GB/s"};
  int unit = 0;
  for (; bytes_per_s >= 999.5 && unit < 3; ++unit) bytes_per_s /= 1000;
  std::ostringstream out;
  out.precision(3);
  out << bytes_per_s << kUnits[unit];
  return out.str();
}

void print_progress(std::ostream& out, const Json& state) {
  out << (state.at("stopping") == true ? "stopping" : text_of(state.at("phase"))) << " at step "
      << state.at("step") << ", " << state.at("members").size() << " of "
      << state.at("members").size() + state.at("missing_nodes").size() << " nodes";
  if (const Json progress = state.value("progress", Json()); progress.is_number())
    out << ", progress " << progress;
  if (const Json penalties = state.value("penalties", Json()); penalties.is_number())
    out << ", penalties compared: " << penalties;
  if (const Json& objective = state.at("objective"); !objective.is_null())
    out << ", objective " << objective.get<double>();
  if (const Json step = state.value("checkpoint_step", Json()); step.is_number())
    out << ", checkpoint " << step;
  const char* before =
      state.at("missing_nodes").size() == 1 ? "; without node " : "; without nodes ";
  for (const Json& node : state.at("missing_nodes")) out << std::exchange(before, ", ") << node;
  for (const Json& wait : state.at("waits"))
    if (state.at("phase") == "running" && wait.at("node") == state.at("id"))
      out << "; waits for node " << wait.at("for") << " (" << wait.at("seconds").get<long>()
          << " s)";
  for (const Json& report : state.value("switches", Json::array()))
    if (report.at("state") == "waiting") out << "; " << switch_text(report);
  if (const std::string why = text_of(state.value("end_reason", Json(""))); !why.empty())
    out << "; " << text_of(state.at("end_phase")) << " (" << why << ")";
  if (const std::string page = text_of(state.at("web")); !page.empty()) out << "; " << page;
}

void print_hosts(std::ostream& out, const Json& state) {
  for (const Json& host : state.value("hosts", Json::array())) {
    out << "\n  program " << host.at("id") << ": " << host.at("steps") << " steps, "
        << with_digits(host.at("steps_per_s"), 3) << " per s";
    for (const auto& [name, value] : host.at("report").items())
      out << ", " << text_of(name) << " "
          << (value.is_string() ? text_of(value) : with_digits(value, 6));
    if (const Json& age = host.at("report_age"); age.is_number())
      out << " (" << age.get<long>() << " s ago)";
  }
}

void print_records(std::ostream& out, const Json& state) {
  for (const Json& record : state.value("records", Json::array())) {
    const Json& distance = record.at("distance");
    out << "\n  record of node " << record.at("id") << ": version " << record.at("version") << ", "
        << record.at("rows") << " rows, distance "
        << (distance.is_string() ? text_of(distance) : with_digits(distance, 2)) << " ("
        << record.at("age").get<long>() << " s ago)";
  }
}

std::string cipher_text(const Json& link) {
  const std::string cipher = text_of(link.at("cipher"));
  const std::string why = text_of(link.at("why_curve"));
  return cipher == "none" ? "" : ", with " + cipher + (why.empty() ? "" : " because " + why);
}

void print_details(std::ostream& out, const Json& state) {
  for (const Json& link : state.at("links")) {
    out << "\n  link to node " << link.at("peer") << ": ";
    const std::string error = text_of(link.at("last_error"));
    if (link.at("suspect") == true)
      out << "suspect (it is silent, but not dead yet)";
    else if (state.contains("records"))
      out << "in contact" << cipher_text(link);
    else if (link.at("connected") == true)
      out << "sending " << speed_text(link.at("sent_bytes_per_s")) << ", receiving "
          << speed_text(link.at("received_bytes_per_s")) << cipher_text(link);
    else
      out << "down" << (error.empty() ? "" : " (" + error + ")");
  }
  if (state.contains("membership")) {
    const std::string name = text_of(state.at("membership"));
    const bool needs_no_view = name == "outside" && state.at("phase") == "running";
    out << "\n  membership: " << (needs_no_view ? "running without a view" : name);
  }
  const Json& events = state.at("events");
  for (auto k = events.size() - std::min<std::size_t>(events.size(), 5); k < events.size(); ++k)
    out << "\n  " << state.at("seconds").get<long>() - events[k].at("seconds").get<long>()
        << " s ago: " << text_of(events[k].at("text"));
}

}  // namespace

std::string switch_text(const Json& report) {
  const Json& state = report.at("state");
  if (state == "refused") return "the switch is refused: " + text_of(report.at("reason"));
  if (state == "replaced") return "a later request has replaced this switch";
  std::ostringstream out;
  if (state == "waiting") {
    const Json& nodes = report.at("waits_for");
    out << "a switch waits for "
        << (nodes.empty()       ? "its step"
            : nodes.size() == 1 ? "node"
                                : "nodes");
    const char* before = " ";
    for (const Json& node : nodes) out << std::exchange(before, ", ") << node;
    return out.str();
  }
  const Json& gap = report.at("spectral_gap");
  out << "switched at step " << report.at("step") << " to " << text_of(report.at("to"))
      << "\nnodes         " << report.at("members") << "\nspectral gap  "
      << (gap.is_null() ? "not computed" : with_digits(gap, 6)) << "\ngossip steps  "
      << report.at("mixing_steps") << " per mix\nalgorithm     " << text_of(report.at("algorithm"))
      << (report.at("restarts") == true ? ", started again from the current models" : "");
  if (report.contains("warning")) out << "\nwarning: " << text_of(report.at("warning"));
  return out.str();
}

std::string status_text(const NodeClient& node, bool details, bool with_hosts) {
  const Json &state = node.state, &phase = state.at("phase");
  std::ostringstream out;
  out << "node " << node.id;
  // In an open job, the number of a folder is not the id.
  if (const Json id = state.value("id", Json()); id.is_number_unsigned() && id != node.id)
    out << " (id " << id << " in the job)";
  out << ": ";
  if (phase == "ended") {
    const std::string reason = text_of(state.value("reason", ""));
    if (reason.empty())
      out << "ended at step " << state.value("step", Json()) << ": " << text_of(state.at("status"));
    else
      out << "ended: " << reason;
  } else if (phase == "dead") {
    out << "not running, and without a result; see " << printable(node.files.folder())
        << "/log.txt";
  } else if (phase == "silent") {
    out << "no answer; its process may be suspended, or its host down";
  } else if (phase == "stopping") {
    out << "has taken the request, but has not ended yet";
  } else {
    print_progress(out, state);
    if (with_hosts) print_hosts(out, state);
    if (with_hosts || details) print_records(out, state);
    if (details) print_details(out, state);
  }
  return out.str() + "\n";
}

}  // namespace starling::tools
