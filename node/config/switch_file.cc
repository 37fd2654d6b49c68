#include <cstdlib>
#include <filesystem>

#include "consensus/execution/automatic_algorithm.h"
#include "consensus/execution/requirements.h"
#include "node/config/config.h"
#include "node/config/configured_graph.h"
#include "node/config/options.h"

namespace starling::config {

namespace {

// A switch keeps the weights of the nodes, which change with their rows.
void require_changeable_graph(const Settings& settings) {
  const std::string fixed = ": the graph cannot change during the run";
  if (const WayEntry& way = way_of(settings); !way.allows(Feature::switches))
    throw ConfigError(way.selected_by(settings)->text + fixed);
  if (settings.synchrony.balances_rows())
    throw ConfigError("shared.synchrony.balance = \"speed\"" + fixed);
}

// Exact sums stay, because the objectives were made for them.
void choose_algorithm_again(Settings& settings) {
  AlgorithmSettings& algorithm = settings.algorithm;
  if (algorithm.why.empty() || uses_sums(settings)) return;
  ConfiguredTopology topology = topology_without_connections(settings.topology);
  Mixing mixing;
  mixing.matrix.graph = std::move(topology.graph);
  mixing.schedule = std::move(topology.schedule);
  if (!refusal(settings, *find_algorithm(algorithm.kind), nature_of(mixing))) return;
  AlgorithmChoice choice = algorithm_with_step_size(settings, mixing);
  algorithm.kind = std::move(choice.kind);
  algorithm.why = std::move(choice.reason);
}

}  // namespace

Settings switched_settings(const Settings& now, const std::string& request) {
  const std::string nodes = "shared.topology.nodes";
  ConfigSources sources;
  const std::size_t graph_begins = request.find("\n# starling topology 1\n");
  const std::string text = request.substr(0, graph_begins);
  if (graph_begins != std::string::npos) sources.graph_text = request.substr(graph_begins + 1);
  sources.file = "switch file";  // for messages
  sources.text = text;
  sources.quiet = true;  // its warnings would be about another objective and algorithm
  sources.set = {"shared.objective.kind=reference_quadratic"};  // needs no data
  const auto given = parse_toml(text, sources.file, "").entries;
  // Before load_config() builds the graph: a member could ask for a huge one.
  const std::string count = std::to_string(now.topology.nodes);
  for (const RawEntry& entry : given)
    if (entry.key == nodes && std::atof(entry.value.text.c_str()) != now.topology.nodes)
      throw ConfigError(nodes + " = " + printable(entry.value.text) +
                        ": a switch cannot change the number of nodes, " + count);
  sources.set.push_back(nodes + "=" + count);
  const Config config = load_config(sources);
  for (const auto& [key, value] : config.values)
    if (value.origin != "default" && value.origin != "--set" &&
        !key.starts_with("shared.topology.") && !key.starts_with("shared.mixing."))
      throw ConfigError(value.origin + ": " + shown(config, key) +
                        "a switch changes only shared.topology and shared.mixing");
  require_changeable_graph(now);
  require_changeable_graph(config.shared);
  Settings then = now;
  then.topology = config.shared.topology;
  if (!sources.graph_text.empty())  // its folder would differ between the nodes
    then.topology.file = std::filesystem::path(then.topology.file).filename();
  then.mixing = config.shared.mixing;
  choose_algorithm_again(then);
  return then;
}

}  // namespace starling::config
