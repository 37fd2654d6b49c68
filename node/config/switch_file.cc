#include <algorithm>

#include "consensus/execution/requirements.h"
#include "node/config/config.h"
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

}  // namespace

Settings switched_settings(const Settings& now, const std::string& text) {
  const std::string nodes = "shared.topology.nodes";
  ConfigSources sources;
  sources.text = text;
  sources.set = {"shared.objective.kind=reference_quadratic"};  // needs no data
  const auto given = parse_toml(text, "switch file", "").entries;
  if (std::none_of(given.begin(), given.end(), [&](const auto& e) { return e.key == nodes; }))
    sources.set.push_back(nodes + "=" + std::to_string(now.topology.nodes));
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
  then.mixing = config.shared.mixing;
  if (then.topology.nodes != now.topology.nodes)
    throw ConfigError(shown(config, nodes) + "a switch cannot change the number of nodes, " +
                      std::to_string(now.topology.nodes));
  return then;
}

}  // namespace starling::config
