// starling-control: the subcommands status, stop and switch.

#include <algorithm>
#include <cstdio>

#include "node/cli/cli.h"
#include "tools/status/node_client.h"
#include "tools/status/status_text.h"
#include "tools/status/switch.h"

namespace starling::tools {
namespace {

CliProgram describe() {
  CliProgram program;
  program.name = "starling-control";
  program.usage =
      "starling status [DIR] [--id I] [--json]\n"
      "starling stop [DIR] [--id I] [--leave] [--json]";
  program.summary = "Shows what the nodes of a run folder are doing, or stops them.";
  program.options = {{"out", "DIR", "the same as DIR (default: the active run in runs/)"},
                     {"id", "I", "ask only this node"},
                     {"leave", "", "stop: one node leaves, and the others continue if they can"},
                     {"timeout", "SECONDS", "wait at most this long (status: 10, stop: 120)"},
                     {"json", "", "print JSON"}};
  program.footer = "example: starling status runs/mine --id 0";
  return program;
}

void print_nodes(const std::vector<NodeClient>& nodes, bool as_json) {
  auto states = nlohmann::ordered_json::array();
  const NodeClient* with_hosts = nullptr;  // each node of a job knows all its programs
  for (const NodeClient& node : nodes)
    if (node.state.value("phase", "") == "running" || (!with_hosts && node.state.contains("hosts")))
      with_hosts = &node;
  for (const NodeClient& node : nodes) {
    states.push_back(node.state);
    if (!as_json)
      std::fputs(status_text(node, nodes.size() == 1, &node == with_hosts).c_str(), stdout);
  }
  if (as_json) std::fputs(json_line({{"nodes", states}}).c_str(), stdout);
}

int body(const Arguments& arguments) {
  std::vector<std::string> words = arguments.words();
  if (words.empty() || (words[0] != "status" && words[0] != "stop"))
    throw ConfigError("expected status DIR or stop DIR");
  if (const auto out = arguments.value("out")) words.push_back(*out);
  if (words.size() > 2) throw ConfigError("expected one run folder, but got several");
  const bool stops = words[0] == "stop", leaves = arguments.has("leave");
  if (leaves && !stops) throw ConfigError("--leave is an option of starling stop");
  const double timeout_s = arguments.real("timeout", 1, 1e6).value_or(stops ? 120 : 10);
  const auto id = arguments.integer("id", 0, UINT32_MAX);
  std::vector<NodeClient> nodes = find_nodes(words.size() == 2 ? words[1] : only_active_run(), id);
  if (leaves && nodes.size() > 1)
    throw ConfigError("--leave: this folder has several nodes; choose one with --id");
  if (stops)
    ask_to_end(nodes, leaves ? OperatorRequest::leave : OperatorRequest::stop, timeout_s);
  else
    ask_for_status(nodes, timeout_s);
  print_nodes(nodes, arguments.has("json"));
  const bool failed = std::ranges::any_of(nodes, [&](const NodeClient& node) {
    const auto& phase = node.state.at("phase");
    return stops ? phase != "ended" : phase == "dead" || phase == "silent";
  });
  std::fflush(stdout);
  for (const NodeClient& node : nodes)
    if (stops && node.state.at("phase") == "dead")
      std::fprintf(stderr, "starling stop: node %u is dead: it has not stopped with a result\n",
                   node.id);
  return exit_code(failed ? ExitCode::failed : ExitCode::done);
}

}  // namespace
}  // namespace starling::tools

int main(int argc, char** argv) {
  using namespace starling::tools;
  if (argc > 1 && argv[1] == std::string_view("switch"))
    return run_program(describe_switch(), argc - 1, argv + 1, switch_graph);
  return run_program(describe(), argc, argv, body);
}
