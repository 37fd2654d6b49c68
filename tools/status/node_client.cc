#include "tools/status/node_client.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <functional>
#include <thread>

#include "node/cli/error.h"
#include "topology/text.h"

namespace starling::tools {
namespace {

namespace fs = std::filesystem;

std::optional<NodeId> id_of_folder(const fs::path& folder) {
  constexpr std::string_view kPrefix = "node-";
  const std::string name = folder.filename().string();
  std::error_code ignored;
  // A node that still reads its data has no metrics yet.
  const auto has = [&](const char* file) { return fs::exists(folder / file, ignored); };
  if (!name.starts_with(kPrefix) || !(has("metrics.jsonl") || has("status.json"))) return {};
  return number_in<NodeId>(name.substr(kPrefix.size()));
}

std::vector<NodeClient> nodes_in(const fs::path& folder, std::error_code& error) {
  std::vector<NodeClient> nodes;
  if (const auto id = id_of_folder(fs::canonical(folder, error)))
    nodes.push_back({*id, ControlFiles(folder), {}});
  for (const auto& entry : fs::directory_iterator(folder, error))
    if (const auto id = id_of_folder(entry)) nodes.push_back({*id, ControlFiles(entry.path()), {}});
  std::ranges::sort(nodes, {}, &NodeClient::id);
  for (NodeClient& node : nodes) node.read();
  return nodes;
}

// Returns the nodes that have neither ended nor answered in time.
std::vector<NodeClient*> ask_all(std::vector<NodeClient>& nodes, OperatorRequest request,
                                 double timeout_s) {
  using Clock = std::chrono::steady_clock;
  std::vector<NodeClient*> open;
  for (NodeClient& node : nodes) {
    if (node.is_over()) continue;
    node.files.ask(request);
    open.push_back(&node);
  }
  const auto deadline = Clock::now() + std::chrono::duration<double>(timeout_s);
  while (!open.empty() && Clock::now() < deadline) {
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
    std::erase_if(open, [&](NodeClient* node) {
      const auto before = node->state;
      node->read();
      if (node->is_over()) node->files.take(request);
      return node->is_over() || (request == OperatorRequest::status && node->state != before);
    });
  }
  return open;
}

}  // namespace

void NodeClient::read() {
  const auto answer = files.last_answer();
  if (answer && !process_is_gone(*answer)) {
    state = *answer;
    return;
  }
  // Beside the answer of a killed process, a summary belongs to an earlier start.
  auto summary = answer && files.last_answer() ? std::nullopt : files.summary();
  state = {{"id", id}, {"phase", summary ? "ended" : "dead"}};
  if (!summary) return;
  for (const char* field : {"status", "step", "exit_code", "reason"})
    if (summary->contains(field)) state[field] = summary->at(field);
}

std::vector<NodeClient> find_nodes(const std::string& folder, std::optional<std::uint64_t> id) {
  std::error_code error;
  std::vector<NodeClient> nodes = nodes_in(folder, error);
  const std::string other = nodes.empty() ? "" : std::to_string(nodes[0].id);
  if (id) std::erase_if(nodes, [&](const NodeClient& node) { return node.id != *id; });
  if (!nodes.empty()) return nodes;
  if (!other.empty())
    throw ConfigError(printable(folder) + ": no node " + std::to_string(*id) +
                      " has started here; --id takes the number of a folder, such as node-" +
                      other);
  throw ConfigError(printable(folder) + ": " +
                    (error ? error.message() : "no node has started here") +
                    "; give the folder that the node has as --out, or wait until it has started");
}

std::string only_active_run() {
  std::vector<std::string> active;
  std::error_code ignored;
  for (const auto& entry : fs::directory_iterator("runs", ignored))
    if (!std::ranges::all_of(nodes_in(entry, ignored), &NodeClient::is_over))
      active.push_back(entry.path());
  // A link to one of them, as slurm.sbatch makes for each job, is no further run.
  for (const std::string& folder : std::vector(active))
    if (!fs::is_symlink(folder, ignored))
      std::erase_if(active, [&](const std::string& other) {
        return other != folder && fs::equivalent(other, folder, ignored);
      });
  if (active.size() == 1) return active[0];
  if (active.empty()) throw ConfigError("no node is running in runs/; give the run folder");
  std::ranges::sort(active);
  std::string list;
  for (const std::string& folder : active) list += " " + printable(folder);
  throw ConfigError("several runs are active; give one of these folders:" + list);
}

void ask_for_status(std::vector<NodeClient>& nodes, double timeout_s) {
  // The request stays, because another caller may still wait for the answer.
  for (NodeClient* node : ask_all(nodes, OperatorRequest::status, timeout_s))
    node->state = {{"id", node->id}, {"phase", "silent"}};
}

void ask_to_end(std::vector<NodeClient>& nodes, OperatorRequest request, double timeout_s) {
  for (NodeClient* node : ask_all(nodes, request, timeout_s))
    node->state = {{"id", node->id}, {"phase", node->files.take(request) ? "silent" : "stopping"}};
}

}  // namespace starling::tools
